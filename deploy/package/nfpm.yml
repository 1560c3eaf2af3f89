# The .deb and the .rpm. scripts/release.sh sets the variables, and runs nfpm in the directory that it has prepared.
name: sett
version: ${PACKAGE_VERSION}
version_schema: none
release: "1"
arch: ${PACKAGE_ARCH}
section: database
maintainer: The Sett maintainers <settkv@users.noreply.github.com>
homepage: https://github.com/settkv/sett
license: Apache-2.0
description: |-
  Replicated key-value store
  Sett is a Raft-replicated key-value store with an HTTP API and etcd's API.
  One binary is the server, the client and the administration tool.
contents:
  - {src: sett, dst: /usr/bin/sett}
  - {src: package/sett.service, dst: /usr/lib/systemd/system/sett.service}
  - {packager: deb, src: package/sett.preset, dst: /usr/lib/systemd/system-preset/90-sett.preset}
  - {type: dir, dst: /etc/sett, file_info: {mode: 0755}}
  - {type: config|noreplace, src: package/sett.yml, dst: /etc/sett/sett.yml, file_info: {mode: 0640, group: sett}}
  - {src: man/man1/*.1.gz, dst: /usr/share/man/man1/}
  - {src: completions/sett.bash, dst: /usr/share/bash-completion/completions/sett}
  - {src: completions/sett.fish, dst: /usr/share/fish/vendor_completions.d/sett.fish}
  - {packager: deb, src: completions/sett.zsh, dst: /usr/share/zsh/vendor-completions/_sett}
  - {packager: rpm, src: completions/sett.zsh, dst: /usr/share/zsh/site-functions/_sett}
  - {type: config|noreplace, packager: deb, src: package/needrestart.conf, dst: /etc/needrestart/conf.d/sett.conf}
  - {packager: deb, src: package/lintian, dst: /usr/share/lintian/overrides/sett}
  - {packager: deb, src: package/copyright, dst: /usr/share/doc/sett/copyright}
  - {packager: deb, src: package/changelog*.gz, dst: /usr/share/doc/sett/}
  - {packager: deb, src: third-party/*, dst: /usr/share/doc/sett/}
  - {packager: rpm, src: third-party/*, dst: /usr/share/licenses/sett/}
  - {packager: rpm, type: dir, dst: /usr/share/licenses/sett, file_info: {mode: 0755}}
  - {packager: rpm, type: license, src: LICENSE, dst: /usr/share/licenses/sett/LICENSE}
scripts:
  preinstall: package/preinstall.sh
  postinstall: package/postinstall.sh
  preremove: package/preremove.sh
  postremove: package/postremove.sh
deb:
  predepends: [passwd]
rpm:
  buildhost: localhost # not the machine's name, so that builds are reproducible
overrides:
  rpm:
    depends: [/usr/sbin/useradd]
