# shellcheck shell=bash
# What the scripts that run as process 1 of a box share.

# start NAME COMMAND…: runs a daemon, with its log in /var/log/NAME.log. The end of any daemon ends the box.
start() {
    {
        "${@:2}" >"/var/log/$1.log" 2>&1 || echo "exit code $?"
        echo "$1 has ended:"
        tail -n 20 "/var/log/$1.log"
        kill -USR1 1
    } &
}
trap 'exit 1' USR1

# await COMMAND…: repeats it until it succeeds.
await() {
    until "$@" >/dev/null 2>&1; do sleep 0.5; done
}

# Tells the test to begin.
serve() {
    echo ready
    wait
}
