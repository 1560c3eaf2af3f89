#!/usr/bin/env bash
# Tests bin/sett against a real S3 server: Ceph's, which checks signatures, checksums, part sizes and policies.
#
# The first run unpacks Debian 12's packages into CEPH_DIR (bin/ceph), so no service is installed; apt's lists must be
# current. Ceph keeps its data in memory. All servers listen on loopback. PORT (17480) moves the fixed ports.
set -euo pipefail
cd "$(dirname "$0")/.."
ceph=${CEPH_DIR:-$PWD/bin/ceph}
port=${PORT:-17480}
work=$(mktemp -d)
target=s3://backups/sett
unset "${!AWS_@}" "${!SETT_@}"

finish() {
  local code=$?
  jobs -p | xargs -r kill -9 || true
  wait
  [ "$code" = 0 ] || tail -n 8 "$work"/*.log
  rm -rf "$work"
} 2>/dev/null
trap finish EXIT

# await repeats a command until it succeeds, for five minutes at most.
await() {
  local deadline=$((SECONDS + 300))
  until "$@" >"$work/await.log" 2>&1; do
    [ $SECONDS -lt $deadline ] || { echo "FAILED: $*" >&2; exit 1; }
    sleep 1
  done
}

# prints reports whether a command prints a text, whatever its exit code is.
prints() {
  "${@:2}" >"$work/prints.log" 2>&1 || true
  grep -q "$1" "$work/prints.log"
}

install_ceph() {
  mkdir -p "$work/debs/partial" "$ceph"
  apt-get install -qqy --download-only --no-install-recommends -o Debug::NoLocking=1 \
    -o Dir::Cache::archives="$work/debs" --reinstall ceph-base ceph-common ceph-mon ceph-osd radosgw
  find "$work/debs" -name '*.deb' -print0 | xargs -0 -I{} dpkg-deb --extract {} "$ceph"
  touch "$ceph/complete"
}

start_ceph() {
  local libs fsid=5e770000-0000-4000-8000-000000000001 user
  libs=lib/$(uname -m)-linux-gnu
  local -x PATH=$ceph/usr/bin:/usr/bin:$PATH CEPH_CONF=$work/ceph.conf PYTHONPATH=$ceph/usr/lib/python3/dist-packages
  local -x LD_LIBRARY_PATH=$ceph/usr/$libs:$ceph/usr/$libs/ceph:$ceph/usr/lib:$ceph/$libs
  mkdir "$work"/{mon,osd,rgw}
  {
    echo '[global]'
    printf '%s\n' "fsid=$fsid" "mon_host=v2:127.0.0.1:$((port + 1))" {public,cluster}_addr=127.0.0.1
    printf '%s\n' auth_{cluster,service,client}_required=none ms_mon_client_mode=crc
    printf '%s\n' {run,crash}_dir="$work" {log_file,mon_cluster_log_file}="$work/\$name.log"
    printf '%s\n' "mon_data=$work/mon" "osd_data=$work/osd" "rgw_data=$work/rgw" mon_data_avail_crit=0
    printf "%s=$ceph/usr/$libs/%s\n" plugin_dir ceph erasure_code_dir ceph/erasure-code osd_class_dir rados-classes
    printf '%s\n' osd_objectstore=memstore osd_pool_default_{size,pg_num}=1 osd_crush_chooseleaf_type=0
    printf '%s\n' "rgw_frontends=\"beast endpoint=127.0.0.1:$port\"" rgw_thread_pool_size=8
    echo rgw_max_listing_results=3 # lists then have several pages
    printf '%s\n' rgw_crypt_require_ssl=false rgw_crypt_s3_kms_backend=testing
    echo "rgw_crypt_s3_kms_encryption_keys=\"backups=$(head -c 32 /dev/urandom | base64)\""
    printf '%s\n' '[mon]' "public_addr=v2:127.0.0.1:$((port + 1))"
  } >"$CEPH_CONF"
  ceph-mon --id only --mkfs
  ceph-mon --id only -f &
  timeout 300 python3 "$ceph/usr/bin/ceph" osd new $fsid
  ceph-osd --id 0 --mkfs --osd-uuid $fsid
  ceph-osd --id 0 -f &
  for user in owner node; do
    timeout 300 radosgw-admin user create --uid $user --display-name $user --access-key $user --secret $user-secret \
      >"$work/users.log"
  done
  radosgw -f &
}

# as_owner sends a request about the bucket: METHOD QUERY BODY [FLAG OF CURL...].
as_owner() {
  curl -sS --fail-with-body --noproxy '*' --aws-sigv4 aws:amz:us-east-1:s3 --user owner:owner-secret -X "$1" \
    -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' -H 'Content-Type: text/plain' --data-binary "$3" "${@:4}" \
    "$AWS_ENDPOINT_URL/backups$2"
}

# make_bucket makes a locked bucket. The node has the permissions of docs/run/backup.md, and must
# encrypt sett/small.
make_bucket() {
  local node='"Principal": {"AWS": ["arn:aws:iam:::user/node"]}'
  await as_owner PUT '' '' -H 'x-amz-bucket-object-lock-enabled: true'
  as_owner PUT '?object-lock=' '<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>
    <Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>'
  as_owner PUT '?policy=' '{"Version": "2012-10-17", "Statement": [
    {"Effect": "Allow", '"$node"', "Action": "s3:ListBucket", "Resource": "arn:aws:s3:::backups",
     "Condition": {"StringLike": {"s3:prefix": "sett/*"}}},
    {"Effect": "Allow", '"$node"', "Resource": "arn:aws:s3:::backups/sett/*",
     "Action": ["s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload"]},
    {"Effect": "Deny", '"$node"', "Action": "s3:PutObject", "Resource": "arn:aws:s3:::backups/sett/small",
     "Condition": {"Null": {"s3:x-amz-server-side-encryption": "true"}}}]}'
}

sett() { bin/sett "$@" </dev/null; }

# start_node starts an empty cluster, and waits for its first backup.
start_node() {
  bin/sett serve --id "$1" --data-dir "$work/$1" --http-addr "$SETT_ENDPOINTS" \
    --raft-addr 127.0.0.1:0 --gossip-addr 127.0.0.1:0 --backup-target $target --backup-changes-interval 250ms \
    2>"$work/$1.log" &
  node_pid=$!
  sett init "$SETT_ENDPOINTS" --no-context >/dev/null
  await prints "\"$1\"" sett snapshot list $target -o json
}

# save puts a value, and waits until the target has it.
save() {
  revision=$(sett put counter "$1" -o raw)
  await prints "up to revision $revision," sett snapshot verify $target
}

[ -e "$ceph/complete" ] || install_ceph
export AWS_ENDPOINT_URL=http://127.0.0.1:$port AWS_ACCESS_KEY_ID=node AWS_SECRET_ACCESS_KEY=node-secret
export AWS_EC2_METADATA_DISABLED=true AWS_CONFIG_FILE=/dev/null AWS_SHARED_CREDENTIALS_FILE=/dev/null
export SETT_ENDPOINTS=127.0.0.1:$((port + 2)) SETT_TIMEOUT=2m
start_ceph
make_bucket
echo "ok: Ceph serves a locked bucket"

start_node lost
prints 'check SETT_S3_SSE' sett backup $target/small
export SETT_S3_SSE=aws:kms SETT_S3_SSE_KMS_KEY_ID=backups
sett backup $target/small
sett snapshot verify $target/small
echo "ok: a policy that demands encryption is met"

for i in 1 2 3 4 5; do
  head -c 4M /dev/urandom >"$work/big$i"
  sett put big$i --file "$work/big$i"
  save $i
done
sett backup $target/big
sett snapshot verify $target/big
echo "ok: an encrypted file of two parts"

earlier=$revision
save last
sett restore $target --revision "$earlier" --prefix counter
prints '^5$' sett get counter
save last
echo "ok: a revision is restored"

kill -9 "$node_pid"
wait "$node_pid" 2>/dev/null || true
start_node new
sett restore $target
prints '^last$' sett get counter
for i in 1 2 3 4 5; do sett get big$i | cmp - "$work/big$i"; done
echo "ok: a lost cluster is restored"
