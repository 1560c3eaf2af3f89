package target

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"

	"github.com/settkv/sett/kv/input"
)

const (
	containerPath    = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"
	containerAddress = "AWS_CONTAINER_CREDENTIALS_FULL_URI"
	instanceRole     = "the instance role"
)

// containerAgents are the addresses of the agents of ECS and EKS. The first one is that of ECS.
var containerAgents = []string{"169.254.170.2", "169.254.170.23", "fd00:ec2::23"}

// metadataTimeout bounds one request to the metadata service, which may not respond outside of EC2. A lookup takes at
// most five times as long. Tests lengthen it.
var metadataTimeout = time.Second

// direct returns a transport without a proxy, which would see the secrets and could reach only its own agents.
func (s *settings) direct() *http.Transport {
	t := s.transport.Clone()
	t.Proxy, t.DisableKeepAlives = nil, true
	return t
}

// container returns the source for the role of an ECS task or an EKS pod identity.
// AWS_CONTAINER_CREDENTIALS_RELATIVE_URI or _FULL_URI names the agent, and AWS_CONTAINER_AUTHORIZATION_TOKEN or
// _TOKEN_FILE its token.
func (s *settings) container() (*source, error) {
	u, err := s.containerEndpoint()
	if err != nil {
		return nil, err
	}
	client := &http.Client{Transport: s.transport}
	if u.Scheme == "http" {
		client.Transport = s.direct()
	}
	role := endpointcreds.New(u.String(), func(o *endpointcreds.Options) {
		o.HTTPClient, o.AuthorizationToken = client, s.env("AWS_CONTAINER_AUTHORIZATION_TOKEN")
		if path := s.env("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"); path != "" {
			o.AuthorizationTokenProvider = tokenFile(path)
		}
	})
	return &source{"the container role at " + u.Host, "check the role of the task or pod", role.Retrieve}, nil
}

func (s *settings) containerEndpoint() (*url.URL, error) {
	if path := s.env(containerPath); path != "" {
		return parseAddress(containerPath, "http://"+containerAgents[0]+"/"+strings.TrimPrefix(path, "/"))
	}
	u, err := parseAddress(containerAddress, s.env(containerAddress))
	if err != nil {
		return nil, err
	}
	host := u.Hostname()
	ip, _ := netip.ParseAddr(host)
	if u.Scheme != "https" && host != "localhost" && !ip.IsLoopback() && !slices.Contains(containerAgents, host) {
		return nil, fmt.Errorf("%s would send secrets to %s unencrypted; use https, a loopback address, "+
			"or the agent of ECS or EKS", containerAddress, host)
	}
	return u, nil
}

// instance returns the source for the role of an EC2 instance.
// AWS_EC2_METADATA_SERVICE_ENDPOINT moves the service, and AWS_EC2_METADATA_V1_DISABLED forbids the fallback to
// IMDSv1. The SDK lets the role's key expire after an hour at the latest.
func (s *settings) instance() (*source, error) {
	const disabled, variable = "AWS_EC2_METADATA_DISABLED", "AWS_EC2_METADATA_SERVICE_ENDPOINT"
	// The switch of the process also holds for a caller that passes its own environment.
	switch off, err := input.Bool(cmp.Or(s.env(disabled), os.Getenv(disabled), "false")); {
	case err != nil:
		return nil, fmt.Errorf("%s: %w", disabled, err)
	case off:
		return nil, errors.New("the metadata service is switched off by " + disabled)
	}
	o := imds.Options{
		Endpoint:                 cmp.Or(s.env(variable), s.profile.EC2IMDSEndpoint),
		EndpointMode:             s.profile.EC2IMDSEndpointMode,
		HTTPClient:               &http.Client{Transport: s.direct(), Timeout: metadataTimeout},
		ClientEnableState:        imds.ClientEnabled,
		EnableFallback:           aws.BoolTernary(!s.tokensOnly),
		DisableDefaultMaxBackoff: true, // its longer pauses would leave no time for IMDSv1
	}
	if _, err := parseAddress(variable, o.Endpoint); err != nil && o.Endpoint != "" {
		return nil, err
	}
	if mode := s.env(variable + "_MODE"); mode != "" {
		if err := o.EndpointMode.SetFromString(mode); err != nil {
			return nil, fmt.Errorf("%s_MODE: %w", variable, err)
		}
	}
	role := ec2rolecreds.New(func(r *ec2rolecreds.Options) { r.Client = imds.New(o) })
	const advice = "the instance needs a role, and for containers a hop limit of 2 or more"
	return &source{instanceRole, advice, func(ctx context.Context) (aws.Credentials, error) {
		ctx, cancel := context.WithTimeout(ctx, 5*metadataTimeout)
		defer cancel()
		return role.Retrieve(ctx)
	}}, nil
}
