package kv

// Finding is something that an operator should know about a cluster or a node. Programs read Code, Gravity and Node.
// Message and Remedy are for people, and their words may change.
type Finding struct {
	Code    FindingCode `json:"code"`
	Gravity Gravity     `json:"gravity"`
	// Node is the id of the node. It is empty if the finding is about the whole cluster.
	Node    string `json:"node,omitempty"`
	Message string `json:"message"`
	Remedy  string `json:"remedy"`
	// Group is the same in findings that differ only in their node. It is empty without Node, and from older versions.
	Group string `json:"group,omitempty"`
}

// String returns the message and the remedy.
func (f Finding) String() string { return f.Message + "; " + f.Remedy }

// FindingCode names a kind of finding. Later versions add codes, and change none.
type FindingCode string

// Gravity says how urgent a finding is.
type Gravity string

// The gravities.
const (
	// GravityAdvice is a risk that an operator may accept. It changes no exit code, and can be switched off.
	GravityAdvice Gravity = "advice"
	// GravityWarning is a fault that needs an operator, while the cluster still keeps its promises.
	GravityWarning Gravity = "warning"
	// GravityGrave means that data is lost, stale or out of reach. It makes sett status and sett health fail.
	GravityGrave Gravity = "grave"
)
