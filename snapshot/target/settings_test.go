package target

import (
	"context"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

func mustLoad(t *testing.T, e env) *settings {
	t.Helper()
	s, err := loadSettings(e.get, nil)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// This test only computes addresses. It connects to none of them.
func TestRegionsAndEndpoints(t *testing.T) {
	profile := env{"AWS_CONFIG_FILE": file(t, "[default]\nregion = profile\nendpoint_url = http://profile.test\n"+
		"services = own\n[services own]\ns3 =\n  endpoint_url = http://services.test\n")}
	all := env{"AWS_DEFAULT_REGION": "b", "AWS_ENDPOINT_URL": "http://all.test"}
	const amazon = "https://s3.amazonaws.com"
	for _, tt := range []struct {
		env             env
		region, s3, sts string // sts is "" if the SDK chooses it
	}{
		{env{}, "", amazon, ""},
		{env{"AWS_DEFAULT_REGION": "eu-west-3"}, "eu-west-3", amazon, ""},
		{env{"AWS_REGION": "cn-north-1"}, "cn-north-1", "https://s3.cn-north-1.amazonaws.com.cn", ""},
		{profile, "profile", "http://services.test", "http://profile.test"},
		{profile.with(all), "b", "http://all.test", "http://all.test"},
		{profile.with(env{"AWS_IGNORE_CONFIGURED_ENDPOINT_URLS": "1"}), "profile", amazon, ""},
		{
			all.with(env{"AWS_REGION": "a", "AWS_ENDPOINT_URL_S3": "http://s3.test\n"}),
			"a", "http://s3.test", "http://all.test",
		},
	} {
		s := mustLoad(t, tt.env)
		s3, err := s.s3Endpoint(s.region)
		if err != nil {
			t.Fatal(err)
		}
		client, err := s.stsClient(nil)
		if err != nil {
			t.Fatal(err)
		}
		var sts string
		if address := client.Options().BaseEndpoint; address != nil {
			sts = *address
		}
		if s.region != tt.region || s3.String() != tt.s3 || sts != tt.sts {
			t.Errorf("%+v: got %q, %s, %q", tt, s.region, s3, sts)
		}
	}
	u, err := mustLoad(t, env{containerPath: "/v2/id"}).containerEndpoint()
	if err != nil || u.String() != "http://169.254.170.2/v2/id" {
		t.Errorf("the endpoint of ECS: %v, %v", u, err)
	}
	for address, allowed := range map[string]bool{
		"http://169.254.170.23/v1": true, "http://[fd00:ec2::23]/v1": true,
		"https://agent.test": true, "http://agent.test": false,
	} {
		if _, err := mustLoad(t, env{containerAddress: address}).containerEndpoint(); (err == nil) != allowed {
			t.Errorf("%s: %v", address, err)
		}
	}
}

// Every connection goes to the mock, which records the host that the request names. The bucket is not in the
// configured region, so the switches must also hold after a change of region.
func TestFIPSAndDualStack(t *testing.T) {
	const fips, dual, com = "AWS_USE_FIPS_ENDPOINT", "AWS_USE_DUALSTACK_ENDPOINT", ".amazonaws.com"
	both := env{"AWS_CONFIG_FILE": file(t, "[default]\nuse_fips_endpoint = true\nuse_dualstack_endpoint = true\n")}
	for _, tt := range []struct {
		env     env
		sts, s3 string
	}{
		{env{}, "sts.us-east-1" + com, "backups.s3.dualstack.us-west-2" + com},
		{env{dual: "false"}, "sts.us-east-1" + com, "backups.s3.us-west-2" + com},
		{env{dual: "true"}, "sts.us-east-1.api.aws", "backups.s3.dualstack.us-west-2" + com},
		{env{fips: "true"}, "sts-fips.us-east-1" + com, "backups.s3-fips.us-west-2" + com},
		{env{fips: "true", "AWS_REGION": ""}, "sts-fips.us-east-1" + com, "backups.s3-fips.us-west-2" + com},
		{both, "sts-fips.us-east-1.api.aws", "backups.s3-fips.dualstack.us-west-2" + com},
		{both.with(env{fips: "false"}), "sts.us-east-1.api.aws", "backups.s3.dualstack.us-west-2" + com},
		{both.with(env{"AWS_ENDPOINT_URL": "https://own.test"}), "own.test", "own.test"},
	} {
		c, hosts := newCloud(t), make(chan string, 100)
		mock := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.Method == http.MethodPost:
				hosts <- r.Host
				c.ServeHTTP(w, r)
			case strings.Contains(r.Header.Get("Authorization"), "/us-west-2/"):
				hosts <- r.Host
				fmt.Fprint(w, "<ListBucketResult></ListBucketResult>")
			default:
				w.Header().Set("X-Amz-Bucket-Region", "us-west-2")
				w.WriteHeader(http.StatusMovedPermanently)
			}
		}))
		e := webVariables(file(t, "proof")).with(env{"AWS_REGION": "us-east-1"}).with(tt.env)
		target, err := Open("s3://backups", e.get)
		if err != nil {
			t.Fatal(err)
		}
		toMock := func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, mock.Listener.Addr().String())
		}
		transport := target.(*bucket).transport
		transport.Proxy, transport.DialContext, transport.DialTLSContext = nil, toMock, toMock
		mustList(t, target, "")
		mock.Close()
		var got []string
		for len(hosts) > 0 {
			got = append(got, <-hosts)
		}
		// The mock's key has expired by the real clock, so STS is asked before each request.
		if got = slices.Compact(got); !slices.Equal(got, slices.Compact([]string{tt.sts, tt.s3})) {
			t.Errorf("%q: requests for %q; want %s and %s", tt.env, got, tt.sts, tt.s3)
		}
	}
}

// The SDK's clients must use the bucket's root certificates, which in a container image are the bundled ones.
func TestSTSUsesTheRootsOfTheBucket(t *testing.T) {
	sts := httptest.NewTLSServer(newCloud(t))
	defer sts.Close()
	ca := file(t, windows(string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: sts.Certificate().Raw}))))
	e := webVariables(file(t, "proof")).with(env{
		"AWS_ENDPOINT_URL_STS": sts.URL, "AWS_ENDPOINT_URL_S3": startServer(t).URL,
		"AWS_REGION": "us-east-1", "AWS_CA_BUNDLE": ca,
	})
	target, err := Open("s3://backups", e.get)
	if err != nil {
		t.Fatal(err)
	}
	mustList(t, target, "")
}
