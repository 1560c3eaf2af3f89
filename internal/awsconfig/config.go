package awsconfig

import (
	"cmp"
	"fmt"
	"net/url"
	"strings"

	"github.com/settkv/sett/internal/base/input"
)

// Config is the AWS configuration at one moment.
type Config struct {
	getenv  func(string) string
	files   *profileFiles
	name    string  // of the selected profile
	profile section // nil if there is no such profile
}

// Load reads the environment with getenv, and the profile files that it names. It sends no request.
func Load(getenv func(string) string) *Config {
	c := &Config{getenv: getenv}
	c.files = c.readProfiles()
	c.name = cmp.Or(c.env("AWS_PROFILE"), c.env("AWS_DEFAULT_PROFILE"), defaultProfile)
	c.profile = c.files.profiles[c.name]
	return c
}

func (c *Config) env(name string) string { return input.Secret(c.getenv(name)) }

// Region returns the configured region, or "".
func (c *Config) Region() string {
	return cmp.Or(c.env("AWS_REGION"), c.env("AWS_DEFAULT_REGION"), c.profile["region"])
}

// S3Endpoint returns the address of the S3 server.
func (c *Config) S3Endpoint() (*url.URL, error) {
	fallback := "https://s3.amazonaws.com" // the S3 client adds the region
	if inChina(c.Region()) {
		fallback = "https://s3." + c.Region() + ".amazonaws.com.cn"
	}
	u, origin, err := c.endpoint("s3", fallback)
	if err == nil && strings.Trim(u.Path, "/") != "" {
		return nil, badAddress(origin)
	}
	return u, err
}

func (c *Config) stsEndpoint() (string, error) {
	fallback := "https://sts.amazonaws.com"
	if region := c.Region(); region != "" {
		fallback = "https://sts." + region + ".amazonaws.com"
		if inChina(region) {
			fallback += ".cn"
		}
	}
	u, _, err := c.endpoint("sts", fallback)
	if err != nil {
		return "", err
	}
	return u.String(), nil
}

func inChina(region string) bool { return strings.HasPrefix(region, "cn-") }

// endpoint returns the address of a service and the name of the setting that gave it.
func (c *Config) endpoint(service, fallback string) (u *url.URL, origin string, err error) {
	variable := "AWS_ENDPOINT_URL_" + strings.ToUpper(service)
	origin, address := "the region", fallback
	if ignore, _ := input.Bool(cmp.Or(c.env("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"), c.profile["ignore_configured_endpoint_urls"])); !ignore {
		for _, s := range []struct{ origin, address string }{
			{variable, c.env(variable)},
			{"AWS_ENDPOINT_URL", c.env("AWS_ENDPOINT_URL")},
			{fmt.Sprintf("endpoint_url of services %q", c.profile["services"]), c.files.services[c.profile["services"]][service+".endpoint_url"]},
			{fmt.Sprintf("endpoint_url of profile %q", c.name), c.profile["endpoint_url"]},
		} {
			if s.address != "" {
				origin, address = s.origin, s.address
				break
			}
		}
	}
	u, err = parseAddress(origin, address)
	return u, origin, err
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
	return fmt.Errorf("%s is not the address of a server; write it like https://host.example.com:9000", origin)
}
