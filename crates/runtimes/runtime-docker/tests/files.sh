# `image` adds files to the current folder, `change` changes them in a container, and `list` prints all that must survive.
set -e
run() { busybox "$@"; }
long=$(run printf 'n%.0s' $(run seq 150))
case $1 in
image)
    run mkdir -p app/tree/deep app/renewed app/was-folder app/owned run var
    for file in top app/edited app/gone "app/$long" app/tree/deep/file app/renewed/old app/was-folder/file app/was-file app/mode; do
        echo image >"$file"
    done
    run ln -s /run var/run
    ;;
change)
    cd /app
    echo more >>edited
    run rm -r /top gone "$long" tree renewed was-folder was-file
    run mkdir -p renewed was-file "new/$long" new/empty
    for file in renewed/new was-folder was-file/file "new/$long/$long" "new/line
end$long" "new/$(run printf 'a\351\200b')" new/.wh.name; do
        echo new >"$file"
    done
    run seq 300000 >new/large
    run ln new/large new/same
    run ln -s /nowhere new/link
    run mkfifo new/pipe
    run chown 12:34 owned new/large
    run chmod 4750 mode
    run chmod 1777 new/empty
    run touch -d '2020-02-02 02:02:02' new/large
    ;;
list)
    run ls /top 2>/dev/null || true
    run find /app -type d -exec busybox stat -c '%n %u:%g %a' {} + | run sort
    run find /app ! -type d -exec busybox stat -c '%N %F %u:%g %a %h %s' {} + | run sort
    run find /app -type f -exec busybox md5sum {} + | run sort
    run stat -c %Y /app/new/large
    ;;
esac
