package target

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"

	"github.com/settkv/sett/kv/input"
)

// defaultRegion is used where an address needs a region and none is configured.
const defaultRegion = "us-east-1"

// settings is the AWS configuration at one moment: the variables and the selected profile.
//
// config.LoadDefaultConfig cannot supply it. That function reads only the environment of the process, whereas the
// caller of Open passes its own, and it keeps a line end after a value.
type settings struct {
	getenv    func(string) string
	transport *http.Transport

	profile    config.SharedConfig
	profileErr error    // the profile is missing or unreadable, which matters only if no variable has credentials
	places     []string // the profile files, for messages

	region                           string
	fips, dualStack, ignoreEndpoints bool
	ipv4Only                         bool // dual-stack is switched off, and not just unset
	tokensOnly                       bool // IMDSv1 is switched off
}

// loadSettings reads the variables and the profile files. It sends no request.
func loadSettings(getenv func(string) string, transport *http.Transport) (*settings, error) {
	s := &settings{getenv: getenv, transport: transport}
	err := s.loadProfile()
	on := func(variable string, inProfile bool) bool {
		value, bad := input.Bool(cmp.Or(s.env(variable), fmt.Sprint(inProfile)))
		if bad != nil {
			err = cmp.Or(err, fmt.Errorf("%s: %w", variable, bad))
		}
		return value
	}
	p := &s.profile
	s.region = cmp.Or(s.env("AWS_REGION"), s.env("AWS_DEFAULT_REGION"), p.Region)
	s.fips = on("AWS_USE_FIPS_ENDPOINT", p.UseFIPSEndpoint == aws.FIPSEndpointStateEnabled)
	s.dualStack = on("AWS_USE_DUALSTACK_ENDPOINT", p.UseDualStackEndpoint == aws.DualStackEndpointStateEnabled)
	s.ipv4Only = !on("AWS_USE_DUALSTACK_ENDPOINT", p.UseDualStackEndpoint != aws.DualStackEndpointStateDisabled)
	s.ignoreEndpoints = on("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", aws.ToBool(p.IgnoreConfiguredEndpoints))
	s.tokensOnly = on("AWS_EC2_METADATA_V1_DISABLED", aws.ToBool(p.EC2IMDSv1Disabled))
	return s, err
}

func (s *settings) env(name string) string { return input.Secret(s.getenv(name)) }

// addAuthorities makes the transport trust the certificates of AWS_CA_BUNDLE, or of the profile's ca_bundle.
func (s *settings) addAuthorities() error {
	path := cmp.Or(s.env("AWS_CA_BUNDLE"), s.profile.CustomCABundle)
	if path == "" {
		return nil
	}
	certs, err := input.ReadText(path)
	if err != nil {
		return fmt.Errorf("AWS_CA_BUNDLE or ca_bundle: %w", err)
	}
	if !s.transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(certs) {
		return fmt.Errorf("AWS_CA_BUNDLE or ca_bundle: %s has no certificate in PEM", path)
	}
	return nil
}

// sdk returns the configuration for a client of the SDK.
func (s *settings) sdk(region string) aws.Config {
	var switches config.LoadOptions
	if s.fips {
		switches.UseFIPSEndpoint = aws.FIPSEndpointStateEnabled
	}
	if s.dualStack {
		switches.UseDualStackEndpoint = aws.DualStackEndpointStateEnabled
	}
	return aws.Config{Region: region, HTTPClient: &http.Client{Transport: s.transport}, ConfigSources: []any{switches}}
}

// s3Endpoint returns the address of the S3 server for a bucket in region, which is "" if it is unknown.
func (s *settings) s3Endpoint(region string) (*url.URL, error) {
	if u, err := s.endpoint("s3"); u != nil || err != nil {
		return u, err
	}
	host := "s3"
	if s.fips {
		host += "-fips"
	}
	if s.dualStack {
		host += ".dualstack"
	}
	switch {
	case strings.HasPrefix(region, "cn-"):
		host += "." + region + ".amazonaws.com.cn"
	case s.fips || s.dualStack:
		host += "." + cmp.Or(region, defaultRegion) + ".amazonaws.com"
	default:
		host += ".amazonaws.com" // the S3 client adds the region
	}
	return parseAddress("the region", "https://"+host)
}

// endpoint returns the configured address of the service "s3" or "sts", or nil if there is none.
func (s *settings) endpoint(service string) (*url.URL, error) {
	variable, p := "AWS_ENDPOINT_URL_"+strings.ToUpper(service), &s.profile
	section := p.Services.ServiceValues[service]
	for _, e := range []struct{ origin, address string }{
		{variable, s.env(variable)},
		{"AWS_ENDPOINT_URL", s.env("AWS_ENDPOINT_URL")},
		{fmt.Sprintf("endpoint_url of services %q", p.ServicesSectionName), section["endpoint_url"]},
		{fmt.Sprintf("endpoint_url of profile %q", p.Profile), p.BaseEndpoint},
	} {
		if e.address == "" || s.ignoreEndpoints {
			continue
		}
		u, err := parseAddress(e.origin, e.address)
		if err == nil && service == "s3" && strings.Trim(u.Path, "/") != "" {
			return nil, badAddress(e.origin)
		}
		return u, err
	}
	return nil, nil
}

func parseAddress(origin, address string) (*url.URL, error) {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil {
		return nil, badAddress(origin)
	}
	return u, nil
}

// badAddress omits the address, because it may contain a password.
func badAddress(origin string) error {
	return errors.New(origin + " is not the address of a server; write it like https://host.example.com:9000")
}
