package main

// settingGroups are the sections of sett serve --help. A setting belongs to the first group that matches its flag.
var settingGroups = []flagGroup{
	{"Common settings", "join secure cluster-secret-file data-dir id http-addr etcd-addr probe-addr " +
		"backup-target backup-key-file"},
	{"Configuration", "config print-config"},
	{"Addresses", "raft-addr gossip-addr *-advertise home"},
	{"Membership and upgrades", "bootstrap-expect cluster-name nonvoter *-after hold-feature-level"},
	{"Security", "cluster-secret insecure allowed-hosts cors-origins trusted-proxies console " +
		"badger-encryption-key-file"},
	{"TLS for clients", "tls-names tls-cert tls-key tls-* probe-tls"},
	{"Backups", "backup-*"},
	{"History", "history-* undo-*"},
	{"Limits", "max-* limit-*"},
	{"Logs and diagnostics", "log-* audit-* slow-request ignore-advice debug-addr"},
	{"Clients of etcd", "etcd-*"},
	{"Raft", "snapshot-* trailing-* install-rate"},
	{"Storage", "scrub-interval badger-*"},
}
