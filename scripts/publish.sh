#!/usr/bin/env bash
# Signs the files of `make release`, and publishes them as the release $TAG on GitHub. With REGISTRY, which is HOST/OWNER, it also
# pushes and signs the images. It needs cosign and gh, and for the images skopeo and docker.
set -euo pipefail
cd "$(dirname "$0")/.."
: "${TAG:?}" "${VERSION:?}" "${DIST:?}"
[ ! -e "$DIST/TRIAL" ] || { echo "$DIST has a trial; run make release without TRIAL" >&2; exit 1; }
[ "$TAG" = "$VERSION" ] || { echo "the tag is $TAG, but this checkout is $VERSION; correct cmd/sett/VERSION, and tag that commit" >&2; exit 1; }
notes=$(awk -v version="${TAG#v}" '/^## / { inside = $2 == version; next } inside' CHANGELOG.md)
[ -n "$notes" ] || { echo "CHANGELOG.md has no section ${TAG#v}" >&2; exit 1; }
notes=${notes//](docs/](https://github.com/settkv/sett/blob/$TAG/docs}
candidate=false
[[ $TAG != *-* ]] || candidate=true

cd "$DIST"
sha256sum --quiet --check SHA256SUMS
cosign sign-blob --yes --bundle SHA256SUMS.bundle SHA256SUMS
if [ -n "${REGISTRY:-}" ]; then
  docker login --username "${REGISTRY_USER:?}" --password-stdin "${REGISTRY%%/*}" <<<"${REGISTRY_TOKEN:?}"
  for image in sett sett-etcd; do
    name=$REGISTRY/$image
    for arch in amd64 arm64; do skopeo copy "oci-archive:$image-$TAG-linux-$arch.oci.tar" "docker://$name:$TAG-$arch"; done
    docker buildx imagetools create --tag "$name:$TAG" "$name:$TAG-"{amd64,arm64}
    cosign sign --yes --recursive "$name@$(skopeo inspect --format '{{.Digest}}' "docker://$name:$TAG")"
  done
fi
mapfile -t files < <(awk '{ print $2 }' SHA256SUMS)
gh release create "$TAG" --verify-tag --prerelease=$candidate --title "Sett ${TAG#v}" --notes "$notes" "${files[@]}" SHA256SUMS SHA256SUMS.bundle
