package formation

const (
	// EtcdTokenFlag names the setting that keeps clusters apart.
	EtcdTokenFlag = "--initial-cluster-token"

	// IfMajorityIsLost is the remedy for a takeover that lacks the data of a majority of etcd's members.
	IfMajorityIsLost = "if a majority has lost its data, start the member with the newest data with --force-new-cluster " +
		"and add the others with etcdctl member add, or restore a snapshot on all"

	// EtcdOtherTokenAndList continues a sentence about a new node whose token and list both describe another cluster.
	EtcdOtherTokenAndList = "has another " + EtcdTokenFlag + " than the cluster, and its --initial-cluster does not list " +
		"the cluster's members: correct the addresses in the list or the token, or add the member with etcdctl member add"

	// EtcdNotAdded continues a sentence about a new node that the roster lacks.
	EtcdNotAdded = "is no member of the cluster, which has logins on: add its peer URL with etcdctl member add"

	// EtcdAddAfterRemoval follows the advice to remove a member in favour of a new node, which the roster then lacks.
	EtcdAddAfterRemoval = "logins are on, so after a removal add this node's peer URL with etcdctl member add"

	// EtcdOtherList continues a sentence about a founder whose list describes another cluster.
	EtcdOtherList = "would form a new cluster, and its --initial-cluster does not list the cluster's members: " +
		"correct the addresses in the list, or set --initial-cluster-state=existing to join"
)
