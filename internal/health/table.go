package health

// The table. docs/reference/findings.md shows each block as it stands here. A text has placeholders, such as {time}.

const (
	renewCert     = "replace tls-cert and tls-key, which needs no restart"
	renewPeerCert = "replace --peer-cert-file and --peer-key-file, which needs no restart"
	renewCA       = "add a new CA certificate to tls-client-ca, and give the clients certificates from it"
)

// Security.
var (
	plainText = Row{NoTLS, "{node} serves clients in plain text on {addresses}",
		"set secure, for which clients need tokens, or tls-cert and tls-key; see docs/run/security.md"}
	anyNode = Row{NoSecret,
		"{node} accepts any node on {address}, so everybody who reaches it can read and change all data",
		"set cluster-secret-file on all nodes"}
	notSecure   = Row{SecureDiffers, "{node} runs without the setting secure, unlike {other}", "set secure on all nodes"}
	manySecrets = Row{SeveralSecrets, "{node} accepts {count} cluster secrets, and each gives all rights",
		"finish the change of the secret: restart the node with only the new one"}
	tokensEnd = Row{TokenEnds, "{tokens}",
		"run sett token rotate NAME --ttl DURATION, or revoke a token that is no longer needed"}
	certEnds        = Row{CertEnds, "the certificate of {node} expires at {time}", renewCert}
	issuerEnds      = Row{CertEnds, "the certificate of {node} has an issuer that expires at {time}", renewCert}
	peerCertEnds    = Row{CertEnds, "the peer certificate of {node} expires at {time}", renewPeerCert}
	certExpired     = Row{CertInvalid, "the certificate of {node} expired at {time}, so clients reject it", renewCert}
	peerCertExpired = Row{CertInvalid,
		"the peer certificate of {node} expired at {time}, so other nodes reject its new connections", renewPeerCert}
	issuerExpired = Row{CertInvalid,
		"the certificate of {node} has an issuer that expired at {time}, so clients reject it", renewCert}
	certEarly = Row{CertInvalid, "the certificate of {node} is not valid before {time}",
		"check the clocks, or " + renewCert}
	certLacksHost = Row{CertLacksHost,
		"the certificate of {node} lacks its address {host}, so clients reject it there",
		"add that address to tls-cert, or set http-advertise and etcd-advertise to a name that it has"}
	filesUnusable = Row{TLSUnusable,
		"the TLS files of {node} have changed and are unusable, so it keeps the old ones, and would not start again",
		"repair them; the node's log names the cause"}
	caEnds    = Row{ClientCAEnds, "the CA certificate {name} in the tls-client-ca of {node} expires at {time}", renewCA}
	caExpired = Row{ClientCAExpired,
		"all CA certificates in the tls-client-ca of {node} have expired, so it rejects every client", renewCA}
)

const (
	removeExpect  = "remove bootstrap-expect (in the place of etcd: --initial-cluster-state=existing)"
	joinsAnother  = "the join of {node} leads to another cluster, with other data, at {addresses}"
	mergeClusters = "to make one cluster, stop the nodes of all but one, move their data directories away, and start " +
		"them without bootstrap-expect; otherwise correct join"
	checkNetwork = "check the firewall and the MTU of the network between their Raft addresses"
	seeFailures  = "see docs/run/recovery.md"
)

// Members.
var (
	formsCluster = Row{FormsCluster, "{node} would form a new, empty cluster if the nodes lost their data", removeExpect}
	formsSecond  = Row{SplitsCluster, "{node} would form a second, empty cluster beside this one if it lost its data",
		"set join, and " + removeExpect}
	fewVoters = Row{FewVoters, "the cluster has fewer than three voters, so it stops if one fails",
		"add nodes until there are three or five voters"}
	sharedHost = Row{SharedHost, "{count} of {voters} voters run on {host}, so the cluster stops with that host",
		"run each voter on a machine of its own"}
	PrefersNonvoters = Row{PreferredLeaderMissing, "preferred-leaders names nodes that are not voters: {names}",
		"add or promote them, or run sett settings set preferred-leaders with other ids"}
	HoldsLevel = Row{LevelHeld, "{node} has hold-feature-level {held}, so the features of level {level} are off",
		"to end the trial of this version, remove the setting and restart each node; there is no way back then"}
	HoldsPassedLevel = Row{LevelPassed,
		"{node} has hold-feature-level {held}, but the cluster is at level {level}, so the older version can't be put back",
		"remove the setting; the only way back is to restore a backup into a new cluster of the older version"}
	failsChecks  = Row{NotReady, "{node} is not ready: {checks}", seeFailures}
	failsServing = Row{CannotServe, "{node} is not ready: {checks}", seeFailures}
	voterGone    = Row{VoterGone, "{node} still counts as a voter", "if it is gone for good, run: sett remove {name}"}
	RolledOut    = Row{RollingOut, "a rolling restore has removed {name}, which is not back",
		"if it has stopped, run sett snapshot rolling-restore --continue"}
	linkBroken = Row{LinkBroken, "{node} can't reach {other}",
		"check the firewall and the network between their Raft addresses"}
	linkTimedOut = Row{LinkTimeout, "{node} gets no response from {other} in time",
		"check the load of both nodes; if that is low, " + checkNetwork}
	joinsForeign = Row{OtherCluster, joinsAnother, mergeClusters}
	TwoClusters  = Row{OtherCluster, "--endpoints names two clusters: {name} at {endpoint} belongs to {cluster}, " +
		"but {other} to {own}, which this command describes", "use the endpoints of one cluster only"}
	joinsRival = Row{Split, joinsAnother, mergeClusters}
	leftBehind = Row{Split, "{node} has the data of a cluster that sett node recover has replaced",
		"sett health at that node names the steps"}
)

// Members that don't respond.
var (
	// Silent warns, because an old voter could give a replaced cluster its quorum again.
	Silent = Row{NodeDown, "{node} does not respond to {asker} ({cause})",
		"start it, unless its cluster has been recovered or restored elsewhere; " +
			"if it runs, check whether it is paused or cut off, and read its log"}
	Late = Row{NodeDown, "{node} does not respond to {asker} (timed out)",
		"it runs, because it responds to heartbeats; check its load, and " + checkNetwork}
	Intermittent = Row{NodeDown, "{node} responds only at times", "ask again"}
	OtherSecret  = Row{NodeDown, "{node} and {asker} don't have the same cluster-secret",
		"give all nodes the same cluster-secret"}
	// ClosesConnections is less certain than OtherSecret, because a proxy in front of a stopped node closes them too.
	ClosesConnections = Row{NodeDown,
		"{node} closes the connections of {asker}, as a node with another cluster-secret does",
		"check that all nodes run and have the same cluster-secret, and read their logs"}
	HandedBack = Row{NodeDown, "{node} has the data of etcd again, as after sett handback",
		"etcd may have taken newer writes there, so stop all members, run sett handback on the remaining ones, and " +
			"start etcd on all of them before you start Sett again"}
	Emptied = Row{NodeDown, "{node} runs without its data, so it can't vote",
		"mount any volume that is missing, or wait until a leader replaces the old server"}
	Recovered = Row{OtherCluster, "{node} was made a new cluster ({cluster}) by sett node recover",
		"two clusters may accept writes, so stop the nodes of the one that you don't want, and let them join the other " +
			"with empty data directories"}
	Displaced = Row{OtherCluster,
		"{node} is not at its address, where node {other} of another cluster ({cluster}) responds",
		"check the addresses of both clusters; if one replaces the other, stop the nodes of the old one"}
)

const (
	freeSpace  = "grow the volume, free space on it or delete keys; don't delete files in the data directory"
	shrinkData = "compact the history, delete keys, or raise the quota"
)

// Disks.
var (
	fullDisk = Row{DiskFull, "{node} has a nearly full disk, so writes fail unless a majority of the voters has space",
		freeSpace}
	atQuota = Row{DiskFull, "{node} rejects puts of etcd's API, because the data has reached --quota-backend-bytes",
		shrinkData}
	unsafeDisk  = Row{UnsafeDisk, "{node} has its data {place}", "use a volume on a disk, with the default mount options"}
	dataDiffers = Row{DataDiffers, "{other} and {node} hold different data at revision {revision}",
		"start all voters, so that a majority decides, and delete no data directory; see docs/run/recovery.md"}
)

const (
	sameTarget = "set backup-target on all nodes, or on none"
	ifIntended = "set it again; if that was intended, add backup-weakened to ignore-advice"
)

// Backups.
var (
	noBackups = Row{NoBackup, "the cluster has no scheduled backups",
		"set backup-target on all nodes, to a place outside their machines"}
	targetOnDisk = Row{BackupOnDisk, "{node}'s backup-target is on the disk of its data, so both can be lost together",
		"use a bucket or a network directory, and check that it is mounted"}
	targetFails = Row{BackupAtRisk, "{node} has saved no changes at the backup target since {time}; {cause}",
		"check the space, the credentials and the network of backup-target, and run sett backup meanwhile"}
	targetInData = Row{BackupAtRisk,
		"{node}'s backup-target lies in its data directory, so the backups would be lost with the data",
		"move it to a place outside the machine"}
	lacksTarget = Row{BackupDiffers,
		"the cluster has the backup target {target}, but {node} has none, so nothing is saved while it leads", sameTarget}
	otherKeys = Row{BackupDiffers,
		"{node}'s backup-key-file is missing or differs from the cluster's keys, to which the backups stay encrypted",
		"give all nodes the same backup-key-file"}
	unshared     = Row{BackupDiffers, "{node}: {cause}", "give all nodes the same bucket or network directory"}
	backupsEnded = Row{BackupWeakened,
		"scheduled backups ended at {time}, because no node has a backup-target any more", ifIntended}
	encryptionEnded = Row{BackupWeakened,
		"backups are not encrypted since {time}, because no node has a backup-key-file any more", ifIntended}
)

const (
	seeStatus      = "see sett standby status"
	mergeAndFollow = "save the old site's last writes with sett backup --since (or in full, if the writer's status " +
		"names no common revision), and merge them with sett import; then run sett standby follow --discard at the old site"
	stopOrForget = "if clients can write there, stop all its members, and keep their data; " +
		"if it is unrelated, run sett standby forget"
)

// The two sites.
var (
	SourceUnidentified = Row{OldSource, "a server at the old source's endpoints has no quorum, rejects the stored " +
		"credentials, or fails the TLS handshake; if it is the old source, BOTH CLUSTERS MAY TAKE WRITES", stopOrForget}
	SourceAwaitsMerge = Row{OldSource,
		"the old source has returned and is fenced; it may have writes that are missing here", mergeAndFollow}
	SourceReplaced = Row{OldSource, "another cluster runs at the old source's endpoints, or has taken over from it, " +
		"so BOTH CLUSTERS MAY TAKE WRITES", stopOrForget}
	SourceReturned = Row{OldSource, "the other cluster of the last switch runs again, so BOTH CLUSTERS MAY TAKE WRITES",
		"choose the one that must give way, stop all its members, and keep their data: the other one lacks its writes"}
	FencedInSwitch = Row{Fenced, "this cluster takes no writes, because its standby has fenced it in a switch",
		"run sett standby switch at the standby to finish, or sett standby switch --abort there to take it back. If " +
			"the standby takes writes already, " + mergeAndFollow + ". If it is lost, run sett standby unfence here"}
	FenceAbandoned = Row{Fenced, "this cluster is fenced, and the other one neither takes writes nor switches",
		"run sett standby unfence at the fenced cluster that has the right data"}
	FencedByForce = Row{Fenced, "this cluster is fenced, because its standby was forced to take the writes",
		mergeAndFollow + ". If that switch was a mistake, stop the other cluster, and run sett standby unfence here"}
	SwitchUnfinished = Row{StandbyAtRisk, "a switch is unfinished", "at the standby, run sett standby switch again " +
		"to finish, or sett standby switch --abort to give the source its writes back; if the source is lost, run " +
		"sett standby switch --force"}
	Switching = Row{StandbyAtRisk, "a switch is not finished, so perhaps neither cluster takes writes", seeStatus}
	Stopped   = Row{StandbyAtRisk, "the standby has stopped, because its source went back in time", seeStatus}
	Copying   = Row{StandbyAtRisk, "the standby is copying its source, and has no current data until then", seeStatus}
	Differs   = Row{StandbyAtRisk, "the standby differs from its source", seeStatus}
	Stuck     = Row{StandbyAtRisk, "the standby has a problem with following its source", seeStatus}
	FarBehind = Row{StandbyAtRisk, "the standby is up to {lag} behind its source",
		"check the network and the load of both clusters"}
	TooFull        = Row{StandbyAtRisk, "the standby's disks are too full to take writes", "free space on {names}"}
	SourceEmulated = Row{StandbyAtRisk,
		"the source is Sett, and etcd's API hides its expiry times, content types and tokens",
		"follow its HTTP port with --from, in an empty cluster"}
	MissesRevocations = Row{StandbyLockedOut,
		"the source has changed tokens or policies that the stopped standby has, so copied tokens read nothing here",
		"end the stop as sett standby status says; sett auth recover makes a token that reads the data"}
	Rejected = Row{StandbyLockedOut,
		"the source rejects the standby, so the copied tokens may be revoked, and read nothing here",
		"run sett standby follow with new credentials, or with --replace if the source has another standby; " +
			"sett auth recover makes a token for that command"}
	KeptCopy = Row{StandbyKeptCopy, "the data of revision {revision} was replaced, and is kept for the undo window",
		"if the source has lost writes, save them with sett backup --replaced {revision} FILE"}
)

// The settings of a standby.
var (
	LacksBackupKey = Row{StandbyPlainBackups, "the source encrypts its backups, and the standby saves them in plain text",
		"set backup-key-file on {names}"}
	LacksEtcdAPI = Row{StandbyPorts, "the source serves etcd's API, and the standby does not", "set etcd-addr on {names}"}
	LacksTLS     = Row{StandbyPorts, "the source's clients use TLS, and the standby serves plain text",
		"set secure or tls-cert on {names}"}
	DemandsTLS = Row{StandbyPorts, "the source's clients use no TLS, and the standby demands it",
		"turn TLS on at the source, or off on {names}"}
	DemandsToken = Row{StandbyLogins, "the source's clients do not log in, and the standby demands a token",
		"turn logins on at the source, or start a new standby without them on {names}"}
	DemandsCertificate = Row{StandbyLogins, "the source's clients need no certificate, and the standby demands one",
		"remove tls-client-ca on {names}"}
	LacksCertLogin = Row{StandbyLogins,
		"the source's clients log in with certificates, and the standby accepts no such login",
		"set etcd-cert-login on {names}"}
	LacksEncryption = Row{StandbyUnencrypted, "the source encrypts its data directories, and the standby does not",
		"set badger-encryption-key-file on {names}"}
	LacksBackups = Row{StandbyNoBackups, "the source has scheduled backups, and the standby has none",
		"set backup-target on {names}"}
)

const notCaughtUp = "this node has not caught up with the cluster since it started"

// The checks of the probes. A {cause} comes from the subsystem, with its remedy.
var (
	NotLive   = Check{"live", "", fails, "{cause}"}
	Starting  = Check{"start", "", fails, "this node is starting; wait, or use another node"}
	OpensData = Check{"start", "", fails,
		"this node is starting and opens its data, which takes longer after a crash; wait, or use another node"}
	ChecksAddress = Check{"start", "", fails, "this node is starting, and checks its address; wait, or use another node"}
	AwaitsName    = Check{"name", "", fails,
		"this node waits for {host}, the name in {setting}, to resolve to this machine: {error}; check the setting and DNS"}
	Away         = Check{"place", "", fails, "{cause}"}
	Corrupt      = Check{"storage", "", fails, "{cause}"}
	Stopping     = Check{"stop", "", fails, "this node is shutting down; use another node"}
	NotRunning   = Check{"running", "", fails, "{cause}"}
	NoMember     = Check{"membership", "", fails, "{cause}"}
	BeingAdded   = Check{"membership", "", fails, "this node is being added to the cluster"}
	NoLeader     = Check{"leader", "", fails, "no leader is known"}
	LostLeader   = Check{"leader", "", fails, "{cause}"}
	NotCaughtUp  = Check{"caught-up", "", fails, notCaughtUp}
	CatchesUp    = Check{"caught-up", "", fails, notCaughtUp + ": {cause}"}
	NotInstalled = Check{"caught-up", "", fails, "this node could not install the leader's snapshot: {cause}"}
	NearlyFull   = Check{"disk", DiskFull, passes,
		"the disk is nearly full, so writes fail unless a majority of the voters has space: " + freeSpace}
	QuotaAlarm = Check{"disk", DiskFull, passes,
		"ALARM NOSPACE: the data has reached --quota-backend-bytes; " + shrinkData}
	ServesNoRead = Check{"serving", CannotServe, fails,
		"this node could serve no linearizable read for more than {time}: {cause}"}
	Stalled   = Check{"serving", CannotServe, fails, "{cause}"}
	TakesOver = Check{"etcd-data", "", fails, "{cause}"}
	TooOpen   = Check{"standby", "", fails, "the source of this standby serves only clients with a certificate, and " +
		"this node asks for none; start it with tls-client-ca"}
	SeesOldSource = Check{"old-source", OldSource, passes, "{cause}"}
	AwaitsVote    = Check{"vote", "", fails, "this node waits for its vote; until then all voters must run"}
	Exposed       = Check{"access", "", fails, "{port} is beyond loopback, but {cause}"}
	NotWritable   = Check{"writable", "", fails, "this cluster is {phase}; " + seeStatus}
	NotActive     = Check{"active", "", fails, "this cluster is not the active site of a pair; " + seeStatus}
	NoQuorum      = Check{"quorum", "", fails, "{cause}"}
	ProbesWait    = Check{"quorum", "", fails,
		"too many probes wait for this check; retry, or use a token with sett health --cluster"}
)
