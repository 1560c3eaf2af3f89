package awsconfig

import (
	"cmp"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/settkv/sett/internal/base/input"
)

const (
	// defaultSession is the session name of an assumed role. It appears in the account's audit log.
	defaultSession   = "sett"
	maxResponseBytes = 1 << 20
)

// webIdentity exchanges the token in a file for the credentials of a role. minio-go's provider cannot set the session
// name, on which a trust policy may depend.
func (c *Config) webIdentity(file, role, session string) (*source, error) {
	endpoint, err := c.stsEndpoint()
	if err != nil {
		return nil, err
	}
	return &source{"the web identity in " + file, retried(func(cc *credentials.CredContext) (v credentials.Value, err error) {
		token, err := input.ReadSecret(file) // Kubernetes replaces the token before it expires
		if err != nil {
			return v, err
		}
		form := url.Values{"Action": {"AssumeRoleWithWebIdentity"}, "Version": {credentials.STSVersion}, "WebIdentityToken": {token}}
		if role != "" { // MinIO needs none
			form.Set("RoleArn", role)
			form.Set("RoleSessionName", cmp.Or(session, defaultSession))
		}
		req, err := http.NewRequestWithContext(cc.Context, http.MethodPost, endpoint, strings.NewReader(form.Encode()))
		if err != nil {
			return v, err
		}
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		body, err := send(cc.Client, req)
		var res struct {
			Key     temporaryKey `xml:"AssumeRoleWithWebIdentityResult>Credentials"`
			Message string       `xml:"Error>Message"`
		}
		if malformed := xml.Unmarshal(body, &res); err == nil {
			return res.Key.value(), malformed
		}
		if res.Message != "" {
			err = fmt.Errorf("%w: %q; check AWS_ROLE_ARN and the role's trust policy", err, res.Message)
		}
		return v, err
	})}, nil
}

// assumedRole assumes the role of profile p with the credentials of base.
func (c *Config) assumedRole(p section, base *source) (*source, error) {
	endpoint, err := c.stsEndpoint()
	if err != nil {
		return nil, err
	}
	var seconds int64
	if text := p["duration_seconds"]; text != "" {
		if seconds, err = input.Int(text); err != nil {
			return nil, fmt.Errorf("duration_seconds of role %s: %w", p["role_arn"], err)
		}
	}
	return &source{fmt.Sprintf("role %s, assumed with %s", p["role_arn"], base.name), func(cc *credentials.CredContext) (credentials.Value, error) {
		v, err := base.fetch(cc)
		if err != nil {
			return v, err
		}
		role := credentials.STSAssumeRole{STSEndpoint: endpoint, Options: credentials.STSAssumeRoleOptions{
			AccessKey: v.AccessKeyID, SecretKey: v.SecretAccessKey, SessionToken: v.SessionToken, Location: cmp.Or(c.Region(), "us-east-1"),
			RoleARN: p["role_arn"], RoleSessionName: cmp.Or(p["role_session_name"], defaultSession), ExternalID: p["external_id"],
			DurationSeconds: int(seconds),
		}}
		return retried(role.RetrieveWithCredContext)(cc)
	}}, nil
}

// process runs the credential_process of a profile in the shell, as the AWS SDK for Go does.
func process(profile, command string) *source {
	return &source{fmt.Sprintf("the credential_process of profile %q", profile), func(cc *credentials.CredContext) (credentials.Value, error) {
		shell, flag := "sh", "-c"
		if runtime.GOOS == "windows" {
			shell, flag = "cmd.exe", "/C"
		}
		cmd := exec.CommandContext(cc.Context, shell, flag, command)
		cmd.Stderr, cmd.WaitDelay = os.Stderr, time.Second
		out, err := cmd.Output()
		if err != nil {
			return credentials.Value{}, err
		}
		return parseKey(out)
	}}
}

// container returns the source for the role of an ECS task or an EKS pod identity, or nil.
func (c *Config) container() (*source, error) {
	u, err := c.containerEndpoint()
	if u == nil {
		return nil, err
	}
	return &source{"the container role at " + u.Host, retried(func(cc *credentials.CredContext) (v credentials.Value, err error) {
		token := c.env("AWS_CONTAINER_AUTHORIZATION_TOKEN")
		if file := c.env("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"); file != "" {
			if token, err = input.ReadSecret(file); err != nil {
				return v, err
			}
		}
		req, err := http.NewRequestWithContext(cc.Context, http.MethodGet, u.String(), nil)
		if err != nil {
			return v, err
		}
		if token != "" {
			req.Header.Set("Authorization", token)
		}
		client := localClient()
		if u.Scheme == "https" {
			client = cc.Client
		}
		body, err := send(client, req)
		if err != nil {
			return v, err
		}
		return parseKey(body)
	})}, nil
}

// containerAgents are the addresses of the agents of ECS and EKS.
var containerAgents = []string{"169.254.170.2", "169.254.170.23", "fd00:ec2::23"}

// containerEndpoint returns nil if no variable names an endpoint.
func (c *Config) containerEndpoint() (*url.URL, error) {
	const relative, full = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_CREDENTIALS_FULL_URI"
	if path := c.env(relative); path != "" {
		return parseAddress(relative, credentials.DefaultECSRoleEndpoint+"/"+strings.TrimPrefix(path, "/"))
	}
	if c.env(full) == "" {
		return nil, nil
	}
	u, err := parseAddress(full, c.env(full))
	if err != nil {
		return nil, err
	}
	host := u.Hostname()
	if ip, _ := netip.ParseAddr(host); u.Scheme != "https" && host != "localhost" && !ip.IsLoopback() && !slices.Contains(containerAgents, host) {
		return nil, fmt.Errorf("%s would send secrets to %s unencrypted; use https, a loopback address, or the agent of ECS or EKS", full, host)
	}
	return u, nil
}

// temporaryKey is a key in the response of STS, a container agent or a process.
type temporaryKey struct {
	AccessKeyID                          string `json:"AccessKeyId" xml:"AccessKeyId"`
	SecretAccessKey, SessionToken, Token string
	Expiration                           time.Time
}

func (k temporaryKey) value() credentials.Value {
	return credentials.Value{AccessKeyID: k.AccessKeyID, SecretAccessKey: k.SecretAccessKey, SessionToken: cmp.Or(k.SessionToken, k.Token), Expiration: k.Expiration}
}

func parseKey(text []byte) (credentials.Value, error) {
	var k temporaryKey
	if json.Unmarshal(text, &k) != nil {
		return credentials.Value{}, errors.New("the response is not a JSON object with AccessKeyId and SecretAccessKey")
	}
	return k.value(), nil
}

// statusError is a response with a status other than 200.
type statusError struct {
	host   string
	status int
}

func (e statusError) Error() string {
	return fmt.Sprintf("%s responded with status %d", e.host, e.status)
}

// send returns the body of the response, also with the error for a status other than 200.
func send(client *http.Client, req *http.Request) ([]byte, error) {
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	if resp.StatusCode != http.StatusOK {
		err = statusError{req.URL.Host, resp.StatusCode}
	}
	return body, err
}
