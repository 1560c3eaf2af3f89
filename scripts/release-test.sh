#!/usr/bin/env bash
# Runs a put and a get from the files of `make release` for Linux: the archives, and both images. The image for etcd runs as the
# manifest of kubeadm says. It needs root on amd64, Docker, curl, qemu-user-static, skopeo, lintian and python3-yaml.
set -euo pipefail
cd "$(dirname "$0")/.."
unset "${!SETT_@}" "${!ETCD@}" # the caller's settings may name a real cluster
: "${VERSION:?}" "${DIST:?}"
export AWS_EC2_METADATA_DISABLED=true SETT_TIMEOUT=2m
work=$(mktemp -d) name=sett-release-$$ address=198.18.77.10
trap 'docker rm -fv "$name" &>/dev/null || true; docker network rm "$name" &>/dev/null || true; docker rmi "$name" &>/dev/null || true; rm -rf "$work"' EXIT

fail() { echo "FAILED: $*" >&2; exit 1; }
# is WHAT GOT WANT
is() { [ "$2" = "$3" ] && echo "ok: $1" || fail "$1: got '$2', want '$3'"; }

# has_notices DIR PROGRAM
has_notices() {
  grep -q '^Module: .*go.etcd.io/etcd/api' "$1/$2.licenses.txt" && grep -q 'pkg:golang/go.etcd.io/etcd/api' "$1/$2.cdx.json" || fail "$1 lacks the notices of $2"
}

# archive ARCH [EMULATOR]
archive() {
  local dir=$work/sett-$VERSION-linux-$1
  tar -xzf "$DIST/${dir##*/}.tar.gz" -C "$work"
  has_notices "$dir/third-party" sett
  is "the archive for $1" "$(cd "$dir" && XDG_CONFIG_HOME=$work unshare --net --pid --fork --kill-child --mount-proc bash -c \
    'ip link set lo up; "$@" serve 2>log & "$@" init --no-context >/dev/null && "$@" put k v >/dev/null && "$@" get k' - "${@:2}" ./sett)" v
  lintian --fail-on error --display-level '>=error' "$DIST/${dir##*/}.deb"
  for image in sett sett-etcd; do
    skopeo --insecure-policy copy --quiet "oci-archive:$DIST/$image-$VERSION-linux-$1.oci.tar" "dir:$work/$image-$1"
    is "the OCI archive $image" "$(skopeo inspect --format '{{.Architecture}} {{index .Labels "org.opencontainers.image.version"}}' "dir:$work/$image-$1")" "$1 $VERSION"
  done
}

own_image() {
  local defaults='{{with .Config}}{{.User}} {{.Env}} {{.ExposedPorts}} {{json .Healthcheck}} {{.StopSignal}} {{.Entrypoint}} {{.Cmd}} {{.Volumes}}{{end}}'
  docker load --quiet --input "$DIST/sett-$VERSION-linux-amd64.oci.tar"
  docker build --quiet --target prebuilt --tag "$name" . >/dev/null
  is "the defaults of the Dockerfile" "$(docker image inspect -f "$defaults" "sett:$VERSION")" "$(docker image inspect -f "$defaults" "$name")"
  docker run -d --name "$name" --network "$name" --read-only --volume /backups "sett:$VERSION" serve --insecure >/dev/null
  docker exec "$name" sett init --no-context >/dev/null
  docker exec "$name" sett put --timeout 1m k v >/dev/null
  is "the image" "$(docker exec "$name" sett get k)" v
  docker exec "$name" sett backup /backups/all.backup >/dev/null
  docker rm -fv "$name" >/dev/null
}

# pod EXPRESSION prints the lines that Python makes of kubeadm's pod p and its container c.
pod() {
  /usr/bin/python3 -c "import sys, yaml; p = yaml.safe_load(sys.stdin)['spec']; c = p['containers'][0]; print(*($1), sep='\n')" <"$work/etc/kubernetes/manifests/etcd.yaml"
}

etcd_image() {
  local phase command mounts probe program pki=/etc/kubernetes/pki/etcd
  CGO_ENABLED=0 go -C scripts/conformance build -trimpath -ldflags "-s -w" -o "$work/kubeadm" k8s.io/kubernetes/cmd/kubeadm
  mkdir "$work/etc" "$work/var"
  cat >"$work/kubeadm.yaml" <<END
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: $address}
nodeRegistration: {name: n1, criSocket: "unix:///none"}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: $(go -C scripts/conformance list -m -f '{{.Version}}' k8s.io/kubernetes)
END
  for phase in "certs all" "etcd local"; do
    unshare --mount --net sh -c "mount --bind \$0/etc /etc && mount --bind \$0/var /var && \$0/kubeadm init phase $phase --config \$0/kubeadm.yaml" "$work" >/dev/null
  done
  mapfile -t command < <(pod "c['command']")
  mapfile -t mounts < <(pod "'--volume=$work' + v['hostPath']['path'] + ':' + m['mountPath'] for m in c['volumeMounts'] for v in p['volumes'] if v['name'] == m['name']")
  docker load --quiet --input "$DIST/sett-etcd-$VERSION-linux-amd64.oci.tar"
  docker run -d --name "$name" --network "$name" --ip $address "${mounts[@]}" "sett-etcd:$VERSION" "${command[@]}" >/dev/null
  for probe in startup liveness readiness; do
    is "kubeadm's $probe probe" "$(nsenter --net --target "$(docker inspect -f '{{.State.Pid}}' "$name")" \
      curl --noproxy '*' -sf -o /dev/null -w '%{http_code}' --retry 60 --retry-delay 1 --retry-all-errors \
      "$(pod "'http://%s:%s%s' % (g['host'], {o['name']: o['containerPort'] for o in c['ports']}[g['port']], g['path']) for g in [c['${probe}Probe']['httpGet']]")")" 200
  done
  etcdctl() { docker exec "$name" etcdctl --cacert $pki/ca.crt --cert $pki/healthcheck-client.crt --key $pki/healthcheck-client.key "$@"; }
  etcdctl put k v >/dev/null
  docker restart "$name" >/dev/null
  is "the image for etcd" "$(etcdctl --dial-timeout 1m --command-timeout 1m get k --print-value-only)" v
  etcdctl snapshot save /tmp/snapshot.db &>/dev/null
  docker exec "$name" etcdutl snapshot status /tmp/snapshot.db
  docker cp "$name:/usr/share/doc/sett" "$work/doc"
  for program in sett etcdctl etcdutl; do has_notices "$work/doc" $program; done
}

archive amd64
archive arm64 qemu-aarch64-static
docker network create --internal --subnet ${address%.*}.0/24 "$name" >/dev/null
own_image
etcd_image
echo "release test passed"
