# Builds the images in the current folder, and pushes them. Arguments: the registry, the busybox image, the PostgreSQL image.
registry=$1 busybox=$2 postgres=$3

# Arguments: the image, further lines of its Dockerfile, and programs of this machine.
build() {
    local root=${1%:*}/root program
    mkdir -p "$root/bin"
    for program in "${@:3}"; do
        program=$(command -v "$program")
        cp -L "$program" "$root/bin"
        cp -L --parents $(ldd "$program" | grep -oE '/[^ ]+') "$root"
    done
    printf 'FROM %s\nCOPY root /\n%b\n' "$busybox" "$2" >"$root/../Dockerfile"
    docker build --quiet --tag "$registry/$1" "${1%:*}"
}

mkdir -p nginx/root/{etc/nginx/conf.d,usr/share/nginx/html,var/lib/nginx,var/log/nginx,run}
echo 'daemon off; error_log stderr; events {} http { access_log off; include conf.d/*.conf; }' >nginx/root/etc/nginx/nginx.conf
echo 'server { listen 80; root /usr/share/nginx/html; }' >nginx/root/etc/nginx/conf.d/default.conf
build nginx:alpine 'CMD ["nginx"]' nginx
build redis:7 'VOLUME /data\nCMD ["redis-server", "--dir", "/data", "--protected-mode", "no"]' redis-server redis-cli
build clients:1 '' redis-cli "$(printf '%s\n' /usr/lib/postgresql/*/bin/psql | tail -n 1)"
docker tag "$busybox" "$registry/busybox:1"
docker tag "$postgres" "$registry/postgres:15"
printf "$registry/%s\n" postgres:15 busybox:1 nginx:alpine redis:7 clients:1 | xargs -n 1 -P 2 docker push --quiet
