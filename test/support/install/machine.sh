#!/bin/bash
# Prepares the namespaces of a TestMachine, and keeps them until standard input ends:
#   machine.sh EMPTY-FOLDER CLONE NODE
set -eu
[ $$ = 1 ] || { echo 'This must run in namespaces of its own.' >&2; exit 1; }
ip link set lo up
mount -t tmpfs none /run
mkdir -p /run/systemd/system /run/clone /run/bin
# The services' users cannot read a clone or a Node.js in root's home.
mount --bind -o ro "$2" /run/clone
touch /run/bin/node
mount --bind "$3" /run/bin/node
for program in galaxy-node galaxy-coordinator; do
  printf '#!/bin/sh\nexec node /run/clone/dist/bin/%s.js "$@"\n' $program > /run/bin/$program
  chmod 755 /run/bin/$program
done
install /run/clone/test/support/install/systemctl.sh /run/bin/systemctl
for folder in /etc /usr/local/share /usr/lib/systemd/system /usr/libexec; do
  mkdir -p "/run/upper$folder" "/run/work$folder"
  mount -t overlay none -o "lowerdir=$folder,upperdir=/run/upper$folder,workdir=/run/work$folder" $folder
done
chmod 755 "$1"
mount --bind "$1" /var/lib
install -d -o caddy -g caddy /var/lib/caddy
echo ready
cat
