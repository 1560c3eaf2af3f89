package target

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"

	"github.com/settkv/sett/kv/input"
)

// source is an origin of credentials. It implements [aws.CredentialsProvider].
type source struct {
	name, advice string // for messages
	fetch        aws.CredentialsProviderFunc
}

// Retrieve fetches credentials. Its error names the source and the remedy.
func (s *source) Retrieve(ctx context.Context) (aws.Credentials, error) {
	key, err := s.fetch(ctx)
	if err == nil && !key.HasKeys() {
		err = errors.New("the response contains no key")
	}
	if err != nil {
		return key, fmt.Errorf("get credentials from %s: %w; %s", s.name, err, s.advice)
	}
	return key, nil
}

// source returns the first source that is configured, in the order of the SDK's own chain. It sends no request.
func (s *settings) source() (*source, error) {
	const names = "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
	id, secret := s.env("AWS_ACCESS_KEY_ID"), s.env("AWS_SECRET_ACCESS_KEY")
	key := aws.Credentials{
		AccessKeyID:     cmp.Or(id, s.env("AWS_ACCESS_KEY")),
		SecretAccessKey: cmp.Or(secret, s.env("AWS_SECRET_KEY")),
		SessionToken:    s.env("AWS_SESSION_TOKEN"),
	}
	switch tokenPath := s.env("AWS_WEB_IDENTITY_TOKEN_FILE"); {
	case key.HasKeys():
		return fixedKey(names, key), nil
	case id != "" || secret != "":
		return nil, errors.New("half of the key is missing: set " + names)
	case tokenPath != "":
		return s.webIdentity(tokenPath, s.env("AWS_ROLE_ARN"), s.env("AWS_ROLE_SESSION_NAME"))
	case s.profileErr != nil:
		return nil, s.profileErr
	}
	return s.profileSource(&s.profile)
}

// profileSource returns the source of profile p, with the role that p names.
func (s *settings) profileSource(p *config.SharedConfig) (*source, error) {
	if p.WebIdentityTokenFile != "" {
		return s.webIdentity(p.WebIdentityTokenFile, p.RoleARN, p.RoleSessionName)
	}
	base, err := s.baseSource(p)
	if err != nil || p.RoleARN == "" {
		return base, err
	}
	return s.assumedRole(p, base)
}

// baseSource returns the source of profile p without its role. A profile without credentials gets the machine's role.
func (s *settings) baseSource(p *config.SharedConfig) (*source, error) {
	agent := cmp.Or(s.env(containerPath), s.env(containerAddress)) != ""
	switch from := input.Word(p.CredentialSource); {
	case p.Source != nil && p.Source.Credentials.HasKeys():
		return s.baseSource(p.Source)
	case p.Source != nil:
		return s.profileSource(p.Source)
	case p.Credentials.HasKeys():
		return fixedKey(fmt.Sprintf("the key of profile %q", p.Profile), p.Credentials), nil
	case from == "ec2instancemetadata":
		return s.instance()
	case from == "ecscontainer" && agent:
		return s.container()
	case from != "":
		return nil, fmt.Errorf("the credential_source %q of profile %q is not available; use a source_profile, "+
			"EcsContainer or Ec2InstanceMetadata", p.CredentialSource, p.Profile)
	case p.SSOSession != nil || p.SSOStartURL != "":
		return s.singleSignOn(p)
	case p.LoginSession != "":
		return s.login(p)
	case p.CredentialProcess != "":
		return process(p), nil
	case agent:
		return s.container()
	}
	role, err := s.instance()
	if err != nil {
		return nil, s.notFound(err)
	}
	return role, nil
}

func fixedKey(name string, key aws.Credentials) *source {
	return &source{name: name, fetch: func(context.Context) (aws.Credentials, error) { return key, nil }}
}

// notFound lists the places that have no credentials. instance is the failure of the last one.
func (s *settings) notFound(instance error) error {
	return fmt.Errorf("no credentials found: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE. "+
		"Sett also looked for a web identity (AWS_WEB_IDENTITY_TOKEN_FILE), profile %q in %s, a container role "+
		"(%s or _FULL_URI), and an instance role (%w)", s.profile.Profile, s.profilePlaces(), containerPath, instance)
}
