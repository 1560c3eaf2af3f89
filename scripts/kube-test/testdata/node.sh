#!/usr/bin/env bash
# Gives a test host containerd, the kubelet's unit, a pod network, and kubeadm's images and configuration.
set -euo pipefail
[ -d /run/masks ] || { echo "run this in a test host" >&2; exit 2; }
n=${HOSTNAME#h}
for program in kube{let,adm,ctl,-proxy} helm coredns; do ln -sf /opt/bin/kube "/usr/local/bin/$program"; done
ln -sf /opt/bin/sett* "${0%/*}"/{values,shop.yaml,backups.yaml} /opt/sett/deploy /root
# The cluster begins with the tags of the patch release before, so that an upgrade replaces the control plane's pods.
previous=${KUBE_VERSION%.*}.$((${KUBE_VERSION##*.} - 1))
sed "s/PREVIOUS/$previous/" "${0%/*}/kubeadm.yaml" >/root/kubeadm.yaml
sed "s/KUBE_VERSION/$KUBE_VERSION/" "${0%/*}/upgrade.yaml" >/root/upgrade.yaml
images=$(kubeadm config images list --config /root/kubeadm.yaml)

mkdir -p /etc/cni/net.d
cat >/etc/containerd/config.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "$(grep /pause: <<<"$images")"
  restrict_oom_score_adj = true # a lower score would need CAP_SYS_RESOURCE
  disable_apparmor = true
  cni = {bin_dir = "/usr/lib/cni", conf_dir = "/etc/cni/net.d"}
END
cat >/etc/cni/net.d/10.conflist <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0", "isDefaultGateway": true,
  "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "10.244.$n.0/24"}}]}
END
# A cache slows every step down, so only one namespace has it.
cat >/etc/Corefile <<END
cluster.local {
  bind 10.77.0.1
  kubernetes {
    kubeconfig $KUBECONFIG
    ttl 30
  }
  cache 30 disasters.svc.cluster.local
}
END

# unit NAME FLAGS [SETTING…]
unit() {
  rm -f "/etc/systemd/system/$1.service"
  printf '%s\n' '[Unit]' StartLimitIntervalSec=0 '[Install]' WantedBy=multi-user.target '[Service]' Restart=always \
    RestartSec=5 "ExecStart=$1 $2" "${@:3}" >"/etc/systemd/system/$1.service"
}
unit containerd "" Type=notify Delegate=yes KillMode=process TasksMax=infinity LimitNOFILE=20000 \
  "ExecStartPre=sysctl net.ipv4.ip_forward=1"
unit kubelet "--bootstrap-kubeconfig /etc/kubernetes/bootstrap-kubelet.conf --kubeconfig /etc/kubernetes/kubelet.conf \
  --config /var/lib/kubelet/config.yaml --node-ip 10.77.0.$n \$KUBELET_KUBEADM_ARGS" \
  EnvironmentFile=/var/lib/kubelet/kubeadm-flags.env Environment=GOGC=400
# The zeros leave the kernel's parameters alone.
unit kube-proxy "--kubeconfig $KUBECONFIG --cluster-cidr 10.244.0.0/16 --oom-score-adj 0 --conntrack-max-per-core 0 \
  --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0"
unit coredns /etc/Corefile
systemctl daemon-reload
systemctl enable containerd kubelet
systemctl start containerd

ctr -n k8s.io images import --index-name "$(grep /etcd: <<<"$images")" /opt/bin/etcd.oci.tar
ctr -n k8s.io images import --index-name localhost/tools:1 /opt/bin/tools.oci.tar
printf '%s\n' "$images" "${images//$previous/$KUBE_VERSION}" | grep -v /etcd: | sort -u |
  xargs ctr -n k8s.io images tag --force localhost/tools:1
