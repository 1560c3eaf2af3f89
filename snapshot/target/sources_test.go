package target

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/settkv/sett/test/long"
)

type env map[string]string

func (e env) get(name string) string { return e[name] }

func (e env) with(more env) env {
	e = maps.Clone(e)
	maps.Copy(e, more)
	return e
}

// cloud is a mock of STS, a container agent and the instance metadata service. A key's name tells its origin and counts
// the keys that were issued.
type cloud struct {
	*httptest.Server
	t        *testing.T
	start    time.Time
	elapsed  atomic.Int64 // on the provider's clock
	issued   atomic.Int64
	requests atomic.Int64
	down     atomic.Bool
	failAt   atomic.Int64 // the number of a request that fails
	noTokens atomic.Bool  // the metadata service has only version 1
}

func newCloud(t *testing.T) *cloud {
	// The clock is in the past, because the SDK ends an instance's key an hour after the real time at the latest.
	c := &cloud{t: t, start: time.Now().Add(-24 * time.Hour)}
	c.Server = httptest.NewServer(c)
	t.Cleanup(c.Close)
	return c
}

func (c *cloud) now() time.Time { return c.start.Add(time.Duration(c.elapsed.Load())) }

func (c *cloud) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	number := c.requests.Add(1)
	expiry := c.now().Add(time.Hour).UTC().Format(time.RFC3339)
	inJSON := func(origin string) {
		fmt.Fprintf(w, `{"Code":"Success","AccessKeyId":"%s%d","SecretAccessKey":"hidden","Token":"session","Expiration":%q}`, origin, c.issued.Add(1), expiry)
	}
	inXML := func(origin string) {
		fmt.Fprintf(w, `<%[1]sResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><%[1]sResult><Credentials><AccessKeyId>%s%d</AccessKeyId>
			<SecretAccessKey>hidden</SecretAccessKey><SessionToken>session</SessionToken><Expiration>%s</Expiration></Credentials></%[1]sResult></%[1]sResponse>`,
			r.FormValue("Action"), origin, c.issued.Add(1), expiry)
	}
	const roles = "/latest/meta-data/iam/security-credentials/"
	hasToken := r.Header.Get("X-Aws-Ec2-Metadata-Token") == "v2" || c.noTokens.Load()
	switch role := r.FormValue("RoleArn") + " " + r.FormValue("RoleSessionName"); {
	case c.down.Load() || number == c.failAt.Load():
		w.WriteHeader(http.StatusServiceUnavailable)
	case r.Method == http.MethodPut && r.URL.Path == "/latest/api/token" && !c.noTokens.Load():
		w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "300")
		fmt.Fprint(w, "v2")
	case hasToken && r.URL.Path == roles:
		fmt.Fprint(w, "role")
	case hasToken && r.URL.Path == roles+"role":
		inJSON("instance")
	case r.URL.Path == "/container" && r.Header.Get("Authorization") == "proof":
		inJSON("container")
	case r.FormValue("WebIdentityToken") == "proof" && role == "arn:web nightly":
		inXML("web")
	case r.FormValue("Action") == "AssumeRole" && role == "arn:assumed sett" && r.FormValue("ExternalId") == "x":
		_, signer, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
		signer, _, _ = strings.Cut(signer, "/")
		inXML(signer + "-assumed")
	default:
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, "<ErrorResponse><Error><Code>AccessDenied</Code><Message>not trusted</Message></Error></ErrorResponse>")
	}
}

// env points all services at the mock.
func (c *cloud) env() env {
	return env{"AWS_ENDPOINT_URL_STS": c.URL, "AWS_EC2_METADATA_SERVICE_ENDPOINT": c.URL + "/", "AWS_EC2_METADATA_DISABLED": "false"}
}

// transport connects only to the mock. The provider sends every request through it or through a copy.
func (c *cloud) transport() *http.Transport {
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		if addr != c.Listener.Addr().String() {
			c.t.Errorf("a connection to %s was refused", addr)
			return nil, os.ErrPermission
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	return &http.Transport{DisableKeepAlives: true, DialContext: dial}
}

func (c *cloud) credentials(e env) (*credentials.Credentials, error) {
	s, err := loadSettings(c.env().with(e).get, c.transport())
	if err != nil {
		return nil, err
	}
	p, err := newProvider(s)
	if err != nil {
		return nil, err
	}
	p.now = c.now
	return credentials.New(p), nil
}

func (c *cloud) key(e env) (string, error) {
	creds, err := c.credentials(e)
	if err != nil {
		return "", err
	}
	v, err := creds.GetWithContext(nil)
	return v.AccessKeyID, err
}

func file(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// windows encodes text as Windows PowerShell does.
func windows(text string) string {
	var b []byte
	for _, u := range utf16.Encode([]rune("\ufeff" + strings.ReplaceAll(text, "\n", "\r\n"))) {
		b = binary.LittleEndian.AppendUint16(b, u)
	}
	return string(b)
}

func keyLines(id string) string {
	return "aws_access_key_id = " + id + "\naws_secret_access_key = hidden\n"
}

// Each step adds a source that outranks the earlier ones. The SDK's own chain must choose the same one.
func TestSourcesRankAsInTheSDK(t *testing.T) {
	c := newCloud(t)
	e := c.env().with(env{"AWS_REGION": "eu-west-3"})
	client := &http.Client{Transport: c.transport()}
	for _, step := range []struct {
		add  env
		want string
	}{
		{nil, "instance"},
		{env{"AWS_CONTAINER_CREDENTIALS_FULL_URI": c.URL + "/container", containerToken: "proof"}, "container"},
		{env{"AWS_CONFIG_FILE": file(t, "[default]\nregion = eu-west-3\n")}, "container"},
		{env{"AWS_CONFIG_FILE": file(t, "[default]\n"+keyLines("config")+"[profile a.b]\n"+keyLines("a"))}, "config"},
		{env{"AWS_SHARED_CREDENTIALS_FILE": file(t, "[default]\n"+keyLines("shared"))}, "shared"},
		{env{"AWS_PROFILE": "a.b"}, "a"},
		{webVariables(file(t, "proof")), "web"},
		{env{"AWS_ACCESS_KEY": "alias", "AWS_SECRET_KEY": "hidden"}, "alias"},
		{env{"AWS_ACCESS_KEY_ID": "variable", "AWS_SECRET_ACCESS_KEY": "hidden"}, "variable"},
	} {
		e = e.with(step.add)
		if got, err := c.key(e); strings.TrimRight(got, "0123456789") != step.want || err != nil {
			t.Errorf("after adding %q: key %q, %v; want %q", step.add, got, err, step.want)
		}
		for name, value := range e {
			t.Setenv(name, value)
		}
		cfg, err := config.LoadDefaultConfig(t.Context(), config.WithHTTPClient(client),
			config.WithEndpointCredentialOptions(func(o *endpointcreds.Options) { o.HTTPClient = client }))
		if err != nil {
			t.Fatal(err)
		}
		key, err := cfg.Credentials.Retrieve(t.Context())
		if strings.TrimRight(key.AccessKeyID, "0123456789") != step.want || err != nil {
			t.Errorf("after adding %q: the SDK has key %q, %v; want %q", step.add, key.AccessKeyID, err, step.want)
		}
	}
}

const containerToken = "AWS_CONTAINER_AUTHORIZATION_TOKEN"

func webVariables(tokenPath string) env {
	return env{"AWS_WEB_IDENTITY_TOKEN_FILE": tokenPath, "AWS_ROLE_ARN": "arn:web", "AWS_ROLE_SESSION_NAME": "nightly"}
}

func TestEncodingsBlanksAndQuotesAreAccepted(t *testing.T) {
	c := newCloud(t)
	agent := env{"AWS_CONTAINER_CREDENTIALS_FULL_URI": c.URL + "/container", containerToken: "old"}
	shared := func(content string) env { return env{"AWS_SHARED_CREDENTIALS_FILE": file(t, content)} }
	keys := "[default]\n" + keyLines("shared # comment")
	for _, tt := range []struct {
		env  env
		want string
	}{
		{agent.with(env{containerToken: "proof\n"}), "container1"},
		{agent.with(env{containerToken + "_FILE": file(t, windows("proof\n"))}), "container2"},
		{webVariables(file(t, windows("proof\n"))), "web3"},
		{shared(windows(keys)), "shared"},
		{shared("\ufeff" + keys), "shared"},
		{shared(strings.ReplaceAll(keys, "\n", "\r\n")), "shared"},
		{shared(windows(strings.Repeat("# more than a pipe holds\n", 4000) + keys)), "shared"},
		{env{"AWS_PROFILE": "a\n", "AWS_CONFIG_FILE": file(t, "[profile \"a\"]\n"+keyLines(`"named"`))}, "named"},
		{env{"AWS_PROFILE": "missing", "AWS_ACCESS_KEY_ID": " own\r\n", "AWS_SECRET_ACCESS_KEY": "hidden"}, "own"},
	} {
		if got, err := c.key(tt.env); got != tt.want || err != nil {
			t.Errorf("%q: key %q, %v; want %q", tt.env, got, err, tt.want)
		}
	}
}

func TestConvertedProfileNeedsNoTemporaryFile(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("SKIPPED: a pipe may have no path")
	}
	e := env{"AWS_SHARED_CREDENTIALS_FILE": file(t, windows("[default]\n"+keyLines("shared")))}
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
	if got, err := newCloud(t).key(e); got != "shared" || err != nil {
		t.Errorf("key %q, %v", got, err)
	}
}

func TestProfilesAssumeRoles(t *testing.T) {
	const role = "[default]\nrole_arn = arn:assumed\nexternal_id = x\n"
	for profiles, want := range map[string]string{
		role + "source_profile = base\n[profile base]\n" + keyLines("base"):                                           "base-assumed1",
		role + "source_profile = default\n" + keyLines("own"):                                                         "own-assumed1",
		role + "credential_source = Ec2InstanceMetadata\n":                                                            "instance1-assumed2",
		"[default]\nrole_arn = arn:web\nrole_session_name = nightly\nweb_identity_token_file = " + file(t, "proof\n"): "web1",
	} {
		if got, err := newCloud(t).key(env{"AWS_CONFIG_FILE": file(t, profiles)}); got != want || err != nil {
			t.Errorf("%s: key %q, %v; want %q", profiles, got, err, want)
		}
	}
}

func TestCredentialProcess(t *testing.T) {
	long.Test(t) // it needs a shell
	key := file(t, `{"Version":1,"AccessKeyId":"process","SecretAccessKey":"hidden"}`)
	if got, err := newCloud(t).key(env{"AWS_CONFIG_FILE": file(t, fmt.Sprintf("[default]\ncredential_process = \"cat\" %q\n", key))}); got != "process" || err != nil {
		t.Errorf("key %q, %v", got, err)
	}
	broken := fmt.Sprintf("[default]\ncredential_process = cat %q\n", file(t, `{"SecretAccessKey":"hidden"`))
	_, err := newCloud(t).key(env{"AWS_CONFIG_FILE": file(t, broken)})
	if err == nil || !strings.Contains(err.Error(), "not a JSON object") || strings.Contains(err.Error(), "hidden") {
		t.Errorf("malformed output: %v", err)
	}
}

func TestTemporaryCredentialsAreRefreshed(t *testing.T) {
	for _, origin := range []string{"instance", "container", "web", "base-assumed"} {
		c := newCloud(t)
		creds, err := c.credentials(map[string]env{
			"container":    {"AWS_CONTAINER_CREDENTIALS_FULL_URI": c.URL + "/container", "AWS_CONTAINER_AUTHORIZATION_TOKEN": "proof"},
			"web":          {"AWS_WEB_IDENTITY_TOKEN_FILE": file(t, "proof"), "AWS_ROLE_ARN": "arn:web", "AWS_ROLE_SESSION_NAME": "nightly"},
			"base-assumed": {"AWS_CONFIG_FILE": file(t, "[default]\nrole_arn = arn:assumed\nexternal_id = x\nsource_profile = default\n"+keyLines("base"))},
		}[origin])
		if err != nil {
			t.Fatal(err)
		}
		for _, step := range []struct {
			minutes int64
			down    bool
			want    string
		}{{0, false, "1"}, {40, false, "1"}, {50, false, "2"}, {105, true, "2"}, {111, true, ""}, {111, false, "3"}} {
			c.elapsed.Store(step.minutes * int64(time.Minute))
			c.down.Store(step.down)
			v, err := creds.GetWithContext(nil)
			if step.want == "" && err == nil || step.want != "" && (v.AccessKeyID != origin+step.want || v.SessionToken != "session") {
				t.Errorf("%s, %+v: key %q with token %q, %v", origin, step, v.AccessKeyID, v.SessionToken, err)
			}
		}
	}
}

func TestFailedRequestIsRepeated(t *testing.T) {
	c := newCloud(t)
	for _, tt := range []struct {
		want     string
		requests int64
		env      env
	}{
		{"instance", 3, nil},
		{"container", 1, env{"AWS_CONTAINER_CREDENTIALS_FULL_URI": c.URL + "/container", "AWS_CONTAINER_AUTHORIZATION_TOKEN": "proof"}},
		{"web", 1, env{"AWS_WEB_IDENTITY_TOKEN_FILE": file(t, "proof"), "AWS_ROLE_ARN": "arn:web", "AWS_ROLE_SESSION_NAME": "nightly"}},
		{"base-assumed", 1, env{"AWS_CONFIG_FILE": file(t, "[default]\nrole_arn = arn:assumed\nexternal_id = x\nsource_profile = default\n"+keyLines("base"))}},
	} {
		for i := range tt.requests {
			c.failAt.Store(c.requests.Load() + i + 1)
			if got, err := c.key(tt.env); !strings.HasPrefix(got, tt.want) || err != nil {
				t.Errorf("after request %d failed: key %q, %v; want %s", i+1, got, err, tt.want)
			}
		}
	}
}

func TestMetadataServiceWithoutTokens(t *testing.T) {
	c := newCloud(t)
	c.noTokens.Store(true)
	if got, err := c.key(nil); got != "instance1" || err != nil {
		t.Errorf("key %q, %v", got, err)
	}
}

func TestRotatedProfileIsReadAgain(t *testing.T) {
	c, home := newCloud(t), t.TempDir()
	if err := os.Mkdir(filepath.Join(home, ".aws"), 0o700); err != nil {
		t.Fatal(err)
	}
	creds, err := c.credentials(env{"HOME": home})
	if err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{"first", "second"} {
		if err := os.WriteFile(filepath.Join(home, ".aws", "credentials"), []byte("[default]\n"+keyLines(id)), 0o600); err != nil {
			t.Fatal(err)
		}
		c.elapsed.Add(int64(rereadAfter))
		if v, err := creds.GetWithContext(nil); v.AccessKeyID != id || err != nil {
			t.Errorf("key %q, %v; want %q", v.AccessKeyID, err, id)
		}
	}
}

func TestMetadataServiceCanBeSwitchedOff(t *testing.T) {
	c := newCloud(t)
	for _, value := range []string{"true", "TRUE", "ture", ""} { // with "", the variable of the process counts
		_, err := c.key(env{"AWS_EC2_METADATA_DISABLED": value, "HOME": t.TempDir()})
		for _, want := range []string{"AWS_ACCESS_KEY_ID", filepath.Join(".aws", "credentials"), "web identity", "container role", "AWS_EC2_METADATA_DISABLED"} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: %v does not mention %s", value, err, want)
			}
		}
	}
	if n := c.requests.Load(); n != 0 {
		t.Errorf("the metadata service got %d requests", n)
	}
	c.down.Store(true)
	if _, err := c.key(nil); err == nil || !strings.HasPrefix(err.Error(), "no credentials found") {
		t.Errorf("without an instance role: %v", err)
	}
}

// The mock offers an instance role, which must not replace a source that fails.
func TestFailingSourceIsAnError(t *testing.T) {
	c := newCloud(t)
	t.Setenv("HOME", t.TempDir()) // the SDK looks there for sessions of single sign-on
	const cycle = "role_arn = a\nsource_profile = b\n[profile b]\nrole_arn = b\nsource_profile = default\n"
	profile := func(lines string) env { return env{"AWS_CONFIG_FILE": file(t, "[default]\n"+lines)} }
	for want, e := range map[string]env{
		"half of the key":           {"AWS_SECRET_ACCESS_KEY": "hidden"},
		`there is no profile "pod"`: {"AWS_PROFILE": "pod"},
		"partial credentials":       profile("aws_secret_access_key = hidden\n"),
		"assume role b":             profile(cycle),
		"of profile gone":           profile("role_arn = a\nsource_profile = gone\n"),
		"is not available":          profile("role_arn = a\ncredential_source = EcsContainer\n"),
		"mfa_serial":                profile("role_arn = a\nmfa_serial = m\nsource_profile = default\n" + keyLines("own")),
		"SSO session section":       profile("sso_session = incomplete\n"),
		"run aws sso login":         profile("sso_start_url = https://portal.test\nsso_region = eu-west-3\n"),
		"want true or false":        {"AWS_USE_FIPS_ENDPOINT": "ture"},
		"not trusted":               {"AWS_WEB_IDENTITY_TOKEN_FILE": file(t, "hidden")},
		"the container role at":     {"AWS_CONTAINER_CREDENTIALS_FULL_URI": c.URL + "/container", "AWS_CONTAINER_AUTHORIZATION_TOKEN": "hidden"},
	} {
		if key, err := c.key(e); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hidden") {
			t.Errorf("key %q, %v; want an error with %q", key, err, want)
		}
	}
}
