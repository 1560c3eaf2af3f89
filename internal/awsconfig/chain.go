package awsconfig

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// source is a configured origin of credentials.
type source struct {
	name  string // for messages
	fetch fetchFunc
}

type fetchFunc func(*credentials.CredContext) (credentials.Value, error)

// source returns the first source that is configured. It sends no request.
func (c *Config) source() (*source, error) {
	for _, find := range []func() (*source, error){c.environment, c.selectedProfile, c.environmentIdentity, c.container} {
		if s, err := find(); s != nil || err != nil {
			return s, err
		}
	}
	s, err := c.instance()
	if err != nil {
		return nil, c.notFound(err)
	}
	// Nothing says whether this machine has an instance role, so a failure means that there are no credentials.
	return &source{s.name, func(cc *credentials.CredContext) (credentials.Value, error) {
		v, err := s.fetch(cc)
		if err != nil {
			return v, c.notFound(err)
		}
		return v, nil
	}}, nil
}

// notFoundError lists the places that have no credentials.
type notFoundError string

func (e notFoundError) Error() string { return string(e) }

func (c *Config) notFound(instance error) error {
	return notFoundError(fmt.Sprintf("no credentials found: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE. "+
		"Sett also looked for profile %q in %s, a web identity (AWS_WEB_IDENTITY_TOKEN_FILE), a container role "+
		"(AWS_CONTAINER_CREDENTIALS_RELATIVE_URI or _FULL_URI), and an instance role (%v)", c.name, c.files.places(), instance))
}

func (f *profileFiles) places() string {
	return cmp.Or(strings.Join(f.paths, " and "), "~/.aws (HOME is not set)")
}

func (c *Config) environment() (*source, error) {
	return static("AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY", c.env("AWS_ACCESS_KEY_ID"), c.env("AWS_SECRET_ACCESS_KEY"), c.env("AWS_SESSION_TOKEN"))
}

// static returns a source of a fixed key, or nil if there is no key.
func static(name, id, secret, token string) (*source, error) {
	switch {
	case id == "" && secret == "":
		return nil, nil
	case id == "" || secret == "":
		return nil, fmt.Errorf("half of the key is missing: set %s", name)
	}
	return &source{name, func(*credentials.CredContext) (credentials.Value, error) {
		return credentials.Value{AccessKeyID: id, SecretAccessKey: secret, SessionToken: token}, nil
	}}, nil
}

func (c *Config) environmentIdentity() (*source, error) {
	if file := c.env("AWS_WEB_IDENTITY_TOKEN_FILE"); file != "" {
		return c.webIdentity(file, c.env("AWS_ROLE_ARN"), c.env("AWS_ROLE_SESSION_NAME"))
	}
	return nil, nil
}

func (c *Config) selectedProfile() (*source, error) {
	if c.files.err != nil || c.profile == nil && c.name == defaultProfile {
		return nil, c.files.err
	}
	return c.profileSource(c.name, nil)
}

// profileSource returns the source of a profile, or nil if the profile has no credentials. users are the profiles whose
// source_profile led to this one.
func (c *Config) profileSource(name string, users []string) (*source, error) {
	p, ok := c.files.profiles[name]
	if !ok {
		return nil, fmt.Errorf("there is no profile %q in %s; check AWS_PROFILE and source_profile", name, c.files.places())
	}
	key, err := static(fmt.Sprintf("aws_access_key_id and aws_secret_access_key of profile %q", name),
		p["aws_access_key_id"], p["aws_secret_access_key"], p["aws_session_token"])
	switch {
	case err != nil || key != nil && (p["role_arn"] == "" || len(users) > 0):
		return key, err
	case slices.Contains(users, name):
		return nil, fmt.Errorf("source_profile forms a cycle: %q", append(users, name))
	case p["web_identity_token_file"] != "":
		return c.webIdentity(p["web_identity_token_file"], p["role_arn"], p["role_session_name"])
	case p["role_arn"] != "":
		base, err := c.roleBase(p, append(users, name))
		if base == nil {
			return nil, fmt.Errorf("profile %q has role_arn: %w", name, cmp.Or(err, errNoBase))
		}
		return c.assumedRole(p, base)
	case p["sso_session"] != "" || p["sso_start_url"] != "":
		sso := &credentials.FileAWSCredentials{Filename: c.files.configPath, Profile: name}
		return &source{fmt.Sprintf("the single sign-on of profile %q", name), retried(sso.RetrieveWithCredContext)}, nil
	case p["credential_process"] != "":
		return process(name, p["credential_process"]), nil
	}
	return nil, nil
}

var errNoBase = errors.New("it needs a source_profile with credentials, or a credential_source that is available: EcsContainer or Ec2InstanceMetadata")

// roleBase returns the source of the credentials with which profile p assumes its role, or nil.
func (c *Config) roleBase(p section, users []string) (*source, error) {
	if p["mfa_serial"] != "" {
		return nil, errors.New("mfa_serial is not supported; set the variables that aws configure export-credentials --format env prints")
	}
	if name := p["source_profile"]; name != "" {
		return c.profileSource(name, users)
	}
	switch strings.ToLower(p["credential_source"]) {
	case "ecscontainer":
		return c.container()
	case "ec2instancemetadata":
		return c.instance()
	}
	return nil, nil
}
