package kv

// NodeFeatures says which optional settings a node has.
type NodeFeatures struct {
	// EtcdAPI is set if the node serves etcd's API, and CertLogin if a client's certificate logs in there.
	EtcdAPI   bool `json:"etcd_api,omitzero"`
	CertLogin bool `json:"cert_login,omitzero"`
	// TLS is set if clients connect with TLS.
	TLS bool `json:"tls,omitzero"`
	// Encrypted is set if the data directory is encrypted.
	Encrypted bool `json:"encrypted,omitzero"`
}
