#!/bin/bash
# Replaces systemctl on a TestMachine. It runs the real units' commands as their users, and logs its calls in /run/systemctl.log.
echo "$*" >> /run/systemctl.log
unit=${*: -1}
name=${unit%.service}
setting() { cat {/usr/lib,/etc}/systemd/system/"$unit" 2>/dev/null | sed -n "s/^$1=//p" | tail -n 1; }
is_active() { [ -e "/run/$name.pid" ] && grep -qs '^State:.[^Z]' "/proc/$(< "/run/$name.pid")/status"; }
execute() {
  user=$(setting User)
  HOME=$(getent passwd "$user" | cut -d: -f6) exec setpriv --reuid "$user" --regid "$user" --init-groups \
    --inh-caps +net_bind_service --ambient-caps +net_bind_service $(setting "$1") < /dev/null >> "/run/$name.log" 2>&1
}
start() {
  is_active && return
  : > "/run/$name.log"
  execute ExecStart &
  echo $! > "/run/$name.pid"
  # Caddy's unit has Type=notify.
  while [ "$name" = caddy ] && ! grep -q 'serving initial configuration' /run/caddy.log; do
    is_active || return 1
    sleep 0.05
  done
}
stop() {
  is_active && kill "$(< "/run/$name.pid")"
  while is_active; do sleep 0.05; done
}
case $1 in
  --version) echo 'systemd 252' ;;
  daemon-reload | enable) ;;
  is-active) is_active ;;
  start) start ;;
  stop | disable) stop ;;
  restart) stop; start ;;
  reload-or-restart) if is_active; then execute ExecReload; else start; fi ;;
  *) exit 2 ;;
esac
