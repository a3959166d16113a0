#!/bin/sh
# Tests the Debian package's life cycle in a disposable overlay of the host. Run it in separate namespaces:
#   deb-in-overlay.sh EMPTY-FOLDER PACKAGE NEWER-PACKAGE
set -eu
if [ "$1" != inside ]; then
  [ $$ = 1 ] || { echo 'This must run in namespaces of its own.' >&2; exit 1; }
  mount -t tmpfs none "$1"
  mkdir "$1/upper" "$1/work" "$1/root"
  root=$1/root
  mount -t overlay none -o "lowerdir=/,upperdir=$1/upper,workdir=$1/work" "$root"
  mount -t proc none "$root/proc"
  mount --rbind /dev "$root/dev"
  mount -t tmpfs none "$root/run"
  ip link set lo up
  cp "$2" "$root/run/first.deb"
  cp "$3" "$root/run/newer.deb"
  cp "$0" "$root/run/check.sh"
  exec chroot "$root" env -i PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root sh -x /run/check.sh inside
fi

# systemd is not running. A stub records the calls and reports every unit as active.
mkdir -p /run/systemd/system
printf '#!/bin/sh\necho "$*" >> /run/told\n[ "$1" != --version ] || echo "systemd 257"\n' > /usr/local/bin/systemctl
chmod +x /usr/local/bin/systemctl
rm -f /usr/sbin/policy-rc.d /usr/bin/node /usr/bin/npm

dpkg -i /run/first.deb
if grep -E 'start|enable' /run/told; then exit 1; fi
grep galaxy-jobs /usr/lib/systemd/system/galaxy-node.service.d/job-groups.conf
said=$(systemd-analyze verify galaxy-node.service galaxy-coordinator.service 2>&1 || true)
[ -z "$said" ]
zcat /usr/share/man/man1/galaxy-coordinator.1.gz | grep -c 'receipt verify'
bash -c 'source /usr/share/bash-completion/completions/galaxy-node && complete -p galaxy-node'

usermod -aG users galaxy-node
galaxy-node init --name Uppsala --set storage.minFreeBytes=0 | grep 'Next: sudo systemctl enable --now galaxy-node'
galaxy-coordinator init --network test
echo 'a long password' | galaxy-node user create --admin --email ada@example.org --password-stdin
for program in galaxy-node galaxy-coordinator; do
  mkfifo "/run/$program.out"
  $(sed -n 's/^ExecStart=//p' "/usr/lib/systemd/system/$program.service") --json > "/run/$program.out" &
  pid=$!
  head -n 1 "/run/$program.out" | grep '"ready":true'
  if [ $program = galaxy-node ]; then
    grep -E "^Groups:.*\b$(getent group users | cut -d: -f3)\b" "/proc/$pid/status"
    /usr/lib/distributed-galaxy/runtime/node -e 'fetch(process.argv[1]).then(({ ok }) => process.exit(ok ? 0 : 1))' \
      http://127.0.0.1:8080/static/dist/base.css
  fi
  $program status
  kill "$pid"
  wait "$pid"
  [ -z "$(find "/var/lib/$program" ! -user $program)" ]
done

echo 'A=b' >> /etc/distributed-galaxy/galaxy-node.env
dpkg -i /run/newer.deb
grep 'try-restart.*galaxy-coordinator.service' /run/told
grep 'is-active.*galaxy-node.service' /run/told
if grep 'restart.*galaxy-node.service' /run/told; then exit 1; fi
grep A=b /etc/distributed-galaxy/galaxy-node.env
dpkg --remove distributed-galaxy
grep 'stop.*galaxy-node.service' /run/told
dpkg --purge distributed-galaxy
for gone in /usr/lib/distributed-galaxy /etc/distributed-galaxy /usr/lib/systemd/system/galaxy-node.service.d; do [ ! -e $gone ]; done
[ -f /var/lib/galaxy-node/node.key ]
[ -f /var/lib/galaxy-coordinator/coordinator.key ]
id galaxy-node
