trap 'redis-cli -h broker set signal USR1; exit' USR1
echo "$(cat /version): $(id -un):$(id -gn) on $(hostname) in $PWD with $# arguments" >started
sleep 1d &
wait
