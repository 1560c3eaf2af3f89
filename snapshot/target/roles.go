package target

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/logincreds"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/ssocreds"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/signin"
	"github.com/aws/aws-sdk-go-v2/service/sso"
	"github.com/aws/aws-sdk-go-v2/service/ssooidc"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"github.com/settkv/sett/kv/input"
)

// defaultSession is the session name of a role. It appears in the account's audit log, and a trust policy may check it.
const defaultSession = "sett"

// tokenFile is the path of a token. The file is read at each use, because Kubernetes replaces it. The SDK's own readers
// keep a line end and a byte order mark.
type tokenFile string

func (f tokenFile) GetToken() (string, error) { return input.ReadSecret(string(f)) }

func (f tokenFile) GetIdentityToken() ([]byte, error) {
	token, err := f.GetToken()
	return []byte(token), err
}

// stsClient returns a client that signs with signer, which is nil for a web identity.
func (s *settings) stsClient(signer aws.CredentialsProvider) (*sts.Client, error) {
	cfg := s.sdk(cmp.Or(s.region, defaultRegion))
	cfg.Credentials = signer
	u, err := s.endpoint("sts")
	if u != nil { // the SDK rejects the FIPS and dual-stack switches beside an address
		cfg.BaseEndpoint, cfg.ConfigSources = aws.String(u.String()), nil
	}
	return sts.NewFromConfig(cfg), err
}

// webIdentity exchanges the token in a file for the credentials of a role. MinIO needs no role.
func (s *settings) webIdentity(path, role, session string) (*source, error) {
	client, err := s.stsClient(nil)
	if err != nil {
		return nil, err
	}
	p := stscreds.NewWebIdentityRoleProvider(client, role, tokenFile(path), func(o *stscreds.WebIdentityRoleOptions) {
		o.RoleSessionName = cmp.Or(session, defaultSession)
	})
	return &source{"the web identity in " + path, "check AWS_ROLE_ARN and the role's trust policy", p.Retrieve}, nil
}

// assumedRole assumes the role of profile p with the credentials of base.
func (s *settings) assumedRole(p *config.SharedConfig, base *source) (*source, error) {
	if p.MFASerial != "" {
		return nil, fmt.Errorf("the mfa_serial of profile %q is not supported; set the variables that "+
			"aws configure export-credentials --format env prints", p.Profile)
	}
	client, err := s.stsClient(base)
	if err != nil {
		return nil, err
	}
	role := stscreds.NewAssumeRoleProvider(client, p.RoleARN, func(o *stscreds.AssumeRoleOptions) {
		o.RoleSessionName = cmp.Or(p.RoleSessionName, defaultSession)
		o.Duration = cmp.Or(aws.ToDuration(p.RoleDurationSeconds), time.Hour) // the default of STS, not of the SDK
		if p.ExternalID != "" {
			o.ExternalID = &p.ExternalID
		}
	})
	name := fmt.Sprintf("role %s, assumed with %s", p.RoleARN, base.name)
	return &source{name, "check role_arn and the role's trust policy", role.Retrieve}, nil
}

// singleSignOn uses the session of aws sso login.
func (s *settings) singleSignOn(p *config.SharedConfig) (*source, error) {
	cfg := s.sdk(p.SSORegion)
	var tokens *ssocreds.SSOTokenProvider
	if p.SSOSession != nil {
		path, err := ssocreds.StandardCachedTokenFilepath(p.SSOSession.Name)
		if err != nil {
			return nil, err
		}
		cfg.Region = cmp.Or(p.SSOSession.SSORegion, p.SSORegion)
		tokens = ssocreds.NewSSOTokenProvider(ssooidc.NewFromConfig(cfg), path)
	}
	role := ssocreds.New(sso.NewFromConfig(cfg), p.SSOAccountID, p.SSORoleName, p.SSOStartURL,
		func(o *ssocreds.Options) { o.SSOTokenProvider = tokens })
	return &source{fmt.Sprintf("the single sign-on of profile %q", p.Profile), "run aws sso login", role.Retrieve}, nil
}

// login uses the session of aws login.
func (s *settings) login(p *config.SharedConfig) (*source, error) {
	path, err := logincreds.StandardCachedTokenFilepath(p.LoginSession, s.env("AWS_LOGIN_CACHE_DIRECTORY"))
	if err != nil {
		return nil, err
	}
	session := logincreds.New(signin.NewFromConfig(s.sdk(s.region)), path,
		func(o *logincreds.Options) { o.RestrictPermissions = true })
	return &source{fmt.Sprintf("the login of profile %q", p.Profile), "run aws login", session.Retrieve}, nil
}

// process runs the credential_process of profile p. The SDK's provider would quote malformed output, which may hold a
// secret, and would pass on standard input, which may carry a backup.
func process(p *config.SharedConfig) *source {
	name := fmt.Sprintf("the credential_process of profile %q", p.Profile)
	return &source{name, "check the command", func(ctx context.Context) (key aws.Credentials, err error) {
		cmd, err := processcreds.DefaultNewCommandBuilder{Args: []string{p.CredentialProcess}}.NewCommand(ctx)
		if err != nil {
			return key, err
		}
		cmd.Stdin, cmd.WaitDelay = nil, time.Second
		out, err := cmd.Output()
		if err != nil {
			return key, err
		}
		var r processcreds.CredentialProcessResponse
		if json.Unmarshal(out, &r) != nil {
			return key, errors.New("the output is not a JSON object with AccessKeyId and SecretAccessKey")
		}
		key.AccessKeyID, key.SecretAccessKey, key.SessionToken = r.AccessKeyID, r.SecretAccessKey, r.SessionToken
		key.Expires = aws.ToTime(r.Expiration)
		return key, nil
	}}
}
