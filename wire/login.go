package wire

// Login is the body of POST /v1/auth/login.
type Login struct {
	Name     string `json:"name"`
	Password string `json:"password"`
}

// LoginToken is the response to a Login. It has no token while requests need none.
type LoginToken struct {
	Token string `json:"token,omitzero"`
}
