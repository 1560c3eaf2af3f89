package httpapi

import (
	"context"
	_ "embed"
	"net/http"
)

// openAPI describes the API. A test compares it with the handlers.
//
//go:embed openapi.yaml
var openAPI []byte

func (s *Server) getOpenAPI(_ context.Context, x *exchange) error {
	return x.writeBytes(http.StatusOK, "application/yaml", openAPI)
}
