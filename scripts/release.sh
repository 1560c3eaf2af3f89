#!/usr/bin/env bash
# Writes the files of a release to $DIST; `make release` runs it, and sets the variables. The same commit and the same Go
# version give the same bytes.
#
# sett.licenses.txt has the libraries' licences and the addresses of their source, and sett.cdx.json is the SBOM. They
# are in third-party of an archive, in /usr/share/licenses/sett of the .rpm, and in /usr/share/doc/sett of the .deb and
# the images. The archive for Windows has a completion for PowerShell, and the others those for bash, zsh and fish.
set -euo pipefail
cd "$(dirname "$0")/.."
: "${VERSION:?}" "${TARGETS:?}" "${DIST:?}" "${NFPM:?}" "${GO:?}"
umask 022
export LC_ALL=C TZ=UTC
# Without git, the earliest time that a zip file can hold.
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || echo 315532800)}

for target in $TARGETS; do
  [[ $target =~ ^(linux|darwin|windows)/[a-z0-9]+$ ]] || { echo "TARGETS has $target; use OS/ARCH, such as linux/amd64" >&2; exit 2; }
done
case ${TRIAL:-} in
1) ;;
'') bash scripts/newest-go.sh ;;
*) echo "TRIAL is $TRIAL; use 1, or leave it out" >&2; exit 2 ;;
esac
mkdir -p "$DIST"
dist=$(cd "$DIST" && pwd) nfpm=$PWD/$NFPM root=$PWD tag=${VERSION//[^A-Za-z0-9.-]/_}
work=$(mktemp -d)
trap 'wait; rm -rf "$work"' EXIT
mkdir "$work/out"

# build OS/ARCH compiles to a path of that target, so that the next release links only what has changed.
build() { make -s build GOOS="${1%/*}" GOARCH="${1#*/}" VERSION="$VERSION" STRIP_FLAGS="-s -w" BINARY="bin/release/$1/sett"; }

# archive FILE PATH… packs the paths below a directory that has the name of FILE. git writes both formats on every system, with
# fixed owners, times and order.
archive() (
  file=$1 date="@$SOURCE_DATE_EPOCH +0000"
  shift
  unset "${!GIT_@}"
  export GIT_DIR=$PWD.git GIT_WORK_TREE=$PWD GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_NOSYSTEM=1 GIT_AUTHOR_DATE=$date GIT_COMMITTER_DATE=$date
  export HOME=$work XDG_CONFIG_HOME=$work # hides the user's attributes and ignored names
  git -c init.defaultBranch=main init --quiet
  git -c core.compression=0 add "$@"
  git -c user.name=sett -c user.email=sett commit --quiet --message "$file"
  name=${file%.zip}
  git -c tar.umask=022 archive --prefix "${name%.tar.gz}/" --output "$work/out/$file" HEAD
)

# package FILE ARCH writes a .deb or an .rpm.
package() {
  PACKAGE_VERSION=$package_version PACKAGE_ARCH=$2 "$nfpm" package --config package/nfpm.yml --target "$work/out/$1" >/dev/null
}

# notices OS/ARCH BINARY PACKAGE VERSION DIR writes the licences and the SBOM of a program of the current module.
notices() { GOOS=${1%/*} GOARCH=${1#*/} bash "$root/scripts/notices/write.sh" "${@:2}"; }

# image NAME ARCH FILES writes an image with the binary and the notices in the directory FILES.
image() (
  files=$3.$1 doc=$3.$1/usr/share/doc/sett
  mkdir -p "$files/"{tmp,usr/local/bin} "$doc"
  cp "$3/"{sett,LICENSE} "$files"
  cp "$3/third-party/"* "$doc"
  ln -s /sett "$files/usr/local/bin/etcd"
  if [ "$1" = sett ]; then
    mkdir "$files/"{data,secret,backups}
  else
    cd scripts/conformance # it has the versions of etcd's tools that the tests run
    for tool in etcdctl etcdutl; do
      module=go.etcd.io/etcd/$tool/v3 binary=$files/usr/local/bin/$tool
      CGO_ENABLED=0 GOOS=linux GOARCH=$2 $GO build -trimpath -buildvcs=false -ldflags "-s -w" -o "$binary" "$module"
      notices "linux/$2" "$binary" "$module" "$($GO list -m -f '{{.Version}}' "$module")" "$doc"
    done
  fi
  cd "$root"
  $GO run ./scripts/image -root "$files" -config "scripts/image/$1.json" -name "$1" -arch "$2" -version "$tag" \
    -revision "$(git rev-parse HEAD 2>/dev/null)" -created "$SOURCE_DATE_EPOCH" >"$work/out/$1-$tag-linux-$2.oci.tar"
)

package_version=$(bash scripts/package-version.sh "$VERSION")

# The files that all targets share. Copies by cat have the same mode in every checkout.
host=$($GO env GOHOSTOS)/$($GO env GOHOSTARCH)
build "$host"
mkdir -p "$work/shared/"{completions,package}
for file in deploy/package/*; do cat "$file" >"$work/shared/package/${file##*/}"; done
documents=(LICENSE README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md docs) # they link to each other
find "${documents[@]}" -type f ! -name '.*' | while read -r file; do
  mkdir -p "$work/shared/$(dirname "$file")"
  cat "$file" >"$work/shared/$file"
done
for shell in bash zsh fish powershell; do
  "bin/release/$host/sett" completion "$shell" >"$work/shared/completions/sett.${shell/powershell/ps1}"
done
"bin/release/$host/sett" man "$work/shared/man/man1"
gzip -9n "$work/shared/man/man1/"*
gzip -9n <CHANGELOG.md >"$work/shared/package/changelog.gz"
printf 'sett (%s-1) stable; urgency=medium\n\n  * See changelog.gz.\n\n -- %s  %s\n' "$package_version" "$(sed -n 's/^maintainer: //p' deploy/package/nfpm.yml)" \
  "$(printf '%(%a, %d %b %Y %T +0000)T' "$SOURCE_DATE_EPOCH")" | gzip -9n >"$work/shared/package/changelog.Debian.gz"

for target in $TARGETS; do
  os=${target%/*} arch=${target#*/}
  name=sett-${VERSION//[^A-Za-z0-9.+-]/_}-$os-$arch
  [ "$target" = "$host" ] || build "$target"
  cp -R "$work/shared" "$work/$name"
  install -m 755 "bin/release/$target/sett" "$work/$name/sett"
  notices "$target" "$work/$name/sett" ./cmd/sett "$VERSION" "$work/$name/third-party"
  [ "$os" != linux ] || for kind in ${IMAGES:-}; do image "$kind" "$arch" "$work/$name"; done
  (
    cd "$work/$name"
    texts=("${documents[@]}" third-party) unix=(sett man completions/sett.{bash,zsh,fish})
    case $os in
    linux)
      cp sett "$work/out/sett-linux-$arch"
      package "$name.deb" "$arch" &
      deb=$!
      package "$name.rpm" "$arch" &
      rpm=$!
      cp package/sett.{service,yml} .
      archive "$name.tar.gz" "${texts[@]}" "${unix[@]}" sett.{service,yml}
      wait "$deb"
      wait "$rpm"
      ;;
    darwin) archive "$name.tar.gz" "${texts[@]}" "${unix[@]}" ;;
    windows)
      mv sett sett.exe
      archive "$name.zip" "${texts[@]}" sett.exe completions/sett.ps1
      ;;
    esac
  )
done

cd "$work/out"
sha256sum sett-* | tee SHA256SUMS
[ -z "${TRIAL:-}" ] || echo "These files are a trial, built with $($GO env GOVERSION). Don't publish them." >"$dist/TRIAL"
mv -f ./* "$dist"
[ -n "${TRIAL:-}" ] || rm -f "$dist/TRIAL"
