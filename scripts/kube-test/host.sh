#!/usr/bin/env bash
# host.sh up N | run N COMMAND… | logs N | remove N
#
# A test host boots systemd in its own mount, PID, IPC, UTS, cgroup and network namespaces. Host N of $CLUSTER is hN at
# 10.77.0.N, on a bridge in the network namespace sett-$CLUSTER, which has no route out. It reads $WORK/bin at /opt/bin
# and the checkout at /opt/sett, and shares /shared with the other hosts.
set -euo pipefail
umask 022
self=$(realpath "$0") n=${2:?} net=sett-${CLUSTER:?} cluster=${WORK:?}/hosts/$CLUSTER
dir=$cluster/h$n name=$net-h$n
# The kernel's clock, log and modules belong to the machine.
confine=(setpriv --bounding-set "-sys_time,-sys_module,-sys_rawio,-syslog,-wake_alarm,-audit_control,-audit_read")

# init prints the id of the host's first process. It fails if the host has ended, even if its id is in use again.
init() {
  local parent
  parent=$(cat "$dir/pid" 2>/dev/null) && [ "/proc/$parent/ns/net" -ef "/run/netns/$name" ] && pgrep -P "$parent"
}

connect() {
  if [ ! -e "/run/netns/$net" ]; then
    ip netns add "$net"
    ip -n "$net" link add br0 address 02:00:00:00:00:fe up type bridge
    ip -n "$net" addr add 10.77.0.254/24 dev br0
    ip -n "$net" route add 10.96.0.0/16 via 10.77.0.1 # the tests reach Services through kube-proxy on host 1
  fi
  ip netns add "$name"
  ip -n "$net" link add "h$n" up master br0 type veth peer name eth0 netns "$name"
  ip -n "$name" link set lo up
  ip -n "$name" link set eth0 up
  ip -n "$name" addr add "10.77.0.$n/24" dev eth0
  ip -n "$name" route add default via 10.77.0.254
  for other in 1 2 3; do
    [ "$other" = "$n" ] || ip -n "$name" route add "10.244.$other.0/24" via "10.77.0.$other"
  done
}

up() {
  ! init >/dev/null || return 0
  mkdir -p "$dir"/{upper,work,root} "$cluster/shared"
  connect
  cp -aT "$WORK/debian/var" "$dir/var" # overlays don't nest, so /var is a plain directory
  # The cgroups are below the caller's, so that the caller's limits hold for the host too.
  while IFS=: read -r _ kind path; do
    kind=${kind#name=}
    group=/sys/fs/cgroup/${kind:-unified}${path%/}/$name
    mkdir "$group"
    echo "$group"
    [ "$kind" != cpuset ] || for f in cpus mems; do cat "$group/../cpuset.$f" >"$group/cpuset.$f"; done
  done </proc/self/cgroup >"$dir/cgroups"
  (
    while read -r group; do echo "$BASHPID" >"$group/cgroup.procs"; done <"$dir/cgroups"
    exec setsid nsenter --net="/run/netns/$name" unshare --mount --pid --ipc --uts --cgroup --fork --kill-child \
      bash "$self" boot "$n"
  ) </dev/null >"$dir/log" 2>&1 &
  echo $! >"$dir/pid"
  for _ in $(seq 240); do
    root=/proc/$(init || true)/root
    [ ! -d "$root/run/masks" ] || [ ! -S "$root/run/systemd/private" ] || return 0
    sleep 0.5
  done
  echo "host $n has not booted: $(<"$dir/log")" >&2
  return 1
}

boot() {
  [ $$ = 1 ]
  mount -t overlay overlay -o "lowerdir=$WORK/debian,upperdir=$dir/upper,workdir=$dir/work" "$dir/root"
  cd "$dir/root"
  mount --bind "$dir/var" var
  mount -m --bind "$cluster/shared" shared
  mount -m --bind -o ro "$WORK/bin" opt/bin
  mount -m --bind -o ro "${self%/*}/../.." opt/sett
  mount -t tmpfs -o mode=755 tmpfs run
  mount -t tmpfs -o mode=755 tmpfs dev
  cp -a /dev/{null,zero,full,random,urandom,tty} dev
  mount -m -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
  ln -s pts/ptmx dev/ptmx
  ln -s null dev/kmsg
  # Only the parameters of the host's own network can be written. The kubelet finds the values that it would set.
  mount -t proc proc proc
  mount --bind proc/sys/net proc/sys/net
  mount --rbind proc/sys proc/sys
  mount -o remount,bind,ro proc/sys
  mkdir run/masks
  for mask in vm/{overcommit_memory=1,panic_on_oom=0} kernel/{panic=10,panic_on_oops=1} \
    kernel/keys/root_{maxkeys=1000000,maxbytes=25000000} "kernel/random/boot_id=$(</proc/sys/kernel/random/uuid)"; do
    file=${mask%=*}
    echo "${mask#*=}" >"run/masks/${file##*/}"
    mount --bind "run/masks/${file##*/}" "proc/sys/$file"
  done
  mount -t sysfs -o ro sysfs sys
  mount -t tmpfs -o mode=755 tmpfs sys/fs/cgroup
  while read -r group; do mount -m --bind "$group" "$(cut -d/ -f2-5 <<<"$group")"; done <"$dir/cgroups"
  mount -o remount,ro sys/fs/cgroup
  echo "h$n" >etc/hostname
  printf '127.0.0.1 localhost\n10.77.0.%s h%s\n' "$n" "$n" >etc/hosts
  pivot_root . mnt
  umount -l /mnt
  mount --make-rshared /
  exec "${confine[@]}" env -i container=kube-test /sbin/init
}

run() {
  pid=$(init) || { echo "host $n does not run" >&2; exit 1; }
  exec nsenter -t "$pid" -m -p -i -u -n -C "${confine[@]}" env -i -C /root HOME=/root AWS_EC2_METADATA_DISABLED=true \
    PATH=/usr/local/bin:/usr/sbin:/usr/bin KUBECONFIG=/etc/kubernetes/admin.conf GOGC=800 "$@"
}

logs() {
  (run sh -c 'journalctl; tail -v -n 500 /var/log/pods/*/*/*.log') >"$WORK/$name.log" 2>&1 || true
  echo "the logs of host $n are in $WORK/$name.log"
}

remove() {
  [ -d "$dir" ] || return 0
  ! init >/dev/null || kill -KILL "$(init)"
  # A cgroup can be deleted once its processes have ended.
  [ ! -e "$dir/cgroups" ] || while read -r group; do
    while [ -d "$group" ] && ! find "$group" -depth -type d -delete 2>/dev/null; do
      [ $SECONDS -lt 120 ] || { echo "$group still has processes" >&2; exit 1; }
      sleep 0.2
    done
  done <"$dir/cgroups"
  [ ! -e "/run/netns/$name" ] || ip netns delete "$name"
  rm -rf --one-file-system "$dir"
  if ! compgen -G "$cluster/h?" >/dev/null; then
    [ ! -e "/run/netns/$net" ] || ip netns delete "$net"
    rm -rf --one-file-system "$cluster"
  fi
}

"$1" "${@:3}"
