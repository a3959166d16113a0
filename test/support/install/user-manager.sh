#!/bin/bash
# Starts or stops a user's real systemd on a TestMachine, in a control group of its own below the test's:
#   user-manager.sh start|stop USER GROUP-NAME
set -eu
uid=$(id -u "$2")
group=/sys/fs/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup)/$3
if [ "$1" = stop ]; then
  [ -d "$group" ] || exit 0
  echo 1 > "$group/cgroup.kill"
  until grep -q 'populated 0' "$group/cgroup.events"; do sleep 0.05; done
  find "$group" -depth -type d -delete
  rm -rf "/run/user/$uid"
  exit
fi
rm -f /run/bin/systemctl
[ -e /sys/fs/cgroup/cgroup.procs ] || mount -t cgroup2 none /sys/fs/cgroup
mkdir "$group"
chown -R "$2" "$group"
install -d -m 700 -o "$2" "/run/user/$uid"
echo $$ > "$group/cgroup.procs"
setpriv --reuid "$2" --regid "$2" --init-groups env -i HOME="/var/lib/$2" XDG_RUNTIME_DIR="/run/user/$uid" \
  /usr/lib/systemd/systemd --user --log-target=console < /dev/null > /run/user-manager.log 2>&1 &
until [ -S "/run/user/$uid/systemd/private" ]; do
  kill -0 $! || { cat /run/user-manager.log >&2; exit 1; }
  sleep 0.05
done
