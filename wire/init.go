package wire

// Init is the response of POST /v1/cluster/init.
type Init struct {
	// Formed is false if the node had a cluster before the request.
	Formed bool `json:"formed"`
}
