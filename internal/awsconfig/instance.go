package awsconfig

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/settkv/sett/internal/base/input"
)

// instance returns the source for the role of an EC2 instance. minio-go's provider fails if the service has no tokens, and
// switches to other sources by the variables of the process.
func (c *Config) instance() (*source, error) {
	endpoint, err := c.instanceEndpoint()
	if err != nil {
		return nil, err
	}
	fetch := retried(func(cc *credentials.CredContext) (credentials.Value, error) { return instanceKey(cc.Context, endpoint) })
	return &source{"the instance role at " + endpoint, func(cc *credentials.CredContext) (credentials.Value, error) {
		ctx, cancel := context.WithTimeout(cc.Context, 3*localTimeout)
		defer cancel()
		v, err := fetch(&credentials.CredContext{Context: ctx})
		if err != nil {
			return v, fmt.Errorf("metadata service: %w", err)
		}
		return v, nil
	}}, nil
}

// instanceKey asks the metadata service for the key of the instance's role.
func instanceKey(ctx context.Context, endpoint string) (v credentials.Value, err error) {
	ask := func(ctx context.Context, method, path, header, value string) ([]byte, error) {
		req, err := http.NewRequestWithContext(ctx, method, endpoint+path, nil)
		if err != nil {
			return nil, err
		}
		if value != "" {
			req.Header.Set(header, value)
		}
		return send(localClient(), req)
	}
	short, cancel := context.WithTimeout(ctx, localTimeout)
	defer cancel()
	token, tokenErr := ask(short, http.MethodPut, credentials.TokenPath, credentials.TokenRequestTTLHeader, credentials.TokenTTL)
	if tokenErr != nil {
		token = nil // IMDSv1 needs none
	}
	get := func(role string) ([]byte, error) {
		return ask(ctx, http.MethodGet, credentials.DefaultIAMSecurityCredsPath+role, credentials.TokenRequestHeader, string(token))
	}
	roles, err := get("")
	switch e, _ := errors.AsType[statusError](err); {
	case e.status == http.StatusNotFound:
		return v, errors.New("the instance has no role")
	case e.status == http.StatusUnauthorized && tokenErr != nil:
		// The error is not wrapped, so that a token that was only late is requested again.
		return v, fmt.Errorf("no token, which a container gets only if the instance's hop limit is 2 or more: %s", tokenErr.Error())
	case err != nil:
		return v, err
	}
	role, _, _ := strings.Cut(string(roles), "\n")
	body, err := get(strings.TrimSpace(role))
	if err != nil {
		return v, err
	}
	return parseKey(body)
}

func (c *Config) instanceEndpoint() (string, error) {
	// The switch of the process also holds for a caller that passes its own environment.
	const disabled, variable = "AWS_EC2_METADATA_DISABLED", "AWS_EC2_METADATA_SERVICE_ENDPOINT"
	if text := cmp.Or(c.env(disabled), os.Getenv(disabled)); text != "" {
		if off, err := input.Bool(text); err != nil {
			return "", fmt.Errorf("%s: %w", disabled, err)
		} else if off {
			return "", errors.New("switched off by " + disabled)
		}
	}
	fallback := credentials.DefaultIAMRoleEndpoint
	if strings.EqualFold(cmp.Or(c.env(variable+"_MODE"), c.profile["ec2_metadata_service_endpoint_mode"]), "IPv6") {
		fallback = "http://[fd00:ec2::254]"
	}
	u, err := parseAddress(variable, cmp.Or(c.env(variable), c.profile["ec2_metadata_service_endpoint"], fallback))
	if err != nil {
		return "", err
	}
	return u.Scheme + "://" + u.Host, nil
}
