package etcdflags

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/settkv/sett/internal/access"
	"github.com/settkv/sett/kv/input"
)

// Bitnami's images enable authentication with these variables.
const (
	rootPassword     = "ETCD_ROOT_PASSWORD"
	rootPasswordFile = "ETCD_ROOT_PASSWORD_FILE"
)

// logins translates the flags about passwords and logins.
func (p *Plan) logins(v values, environ []string) (err error) {
	if text := cmp.Or(v["bcrypt-cost"], "0"); text != "0" {
		switch cost, err := strconv.Atoi(text); {
		case err != nil:
			return fmt.Errorf("bad value %q for --bcrypt-cost: want 4 to 31; the default is 10", text)
		case cost < 4 || cost > 31:
			p.note("--bcrypt-cost=%d is ignored, as in etcd: want 4 to 31; the default is 10", cost)
		default:
			p.Login.Cost = cost
		}
	}
	seconds, err := strconv.ParseUint(cmp.Or(v["auth-token-ttl"], "0"), 10, 32)
	if err != nil {
		return fmt.Errorf("bad value %q for --auth-token-ttl: want seconds, such as 300", v["auth-token-ttl"])
	}
	p.Login.TTL = time.Duration(seconds) * time.Second
	if err := p.authToken(v["auth-token"]); err != nil {
		return fmt.Errorf("bad value %q for --auth-token: %w", v["auth-token"], err)
	}
	p.Login.RootPassword, err = readRootPassword(environ)
	return err
}

func (p *Plan) authToken(text string) (err error) {
	kind, list, _ := strings.Cut(text, ",")
	if text == "" || kind == "simple" {
		if list != "" {
			p.note("the options of --auth-token=simple are ignored, as in etcd; --auth-token-ttl sets its time")
		}
		return nil
	}
	const form = "want simple, or jwt,sign-method=RS256,priv-key=FILE with the further options pub-key=FILE and ttl=5m"
	if kind != "jwt" {
		return errors.New(form)
	}
	options, keys := map[string]string{}, map[string][]byte{}
	for option := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' }) {
		name, value, _ := strings.Cut(option, "=")
		if _, twice := options[name]; twice {
			return fmt.Errorf("the option %q is repeated; %s", name, form)
		}
		if !slices.Contains([]string{"sign-method", "priv-key", "pub-key", "ttl"}, name) {
			p.note("the unknown option %q of --auth-token is ignored, as in etcd; %s", name, form)
			continue
		}
		if options[name] = value; strings.HasSuffix(name, "-key") && value != "" {
			if keys[name], err = os.ReadFile(value); err != nil {
				return err
			}
		}
	}
	// As in etcd, --auth-token-ttl is only for simple tokens.
	if p.Login.TTL, err = time.ParseDuration(cmp.Or(options["ttl"], "5m")); err != nil || p.Login.TTL <= 0 {
		return fmt.Errorf("the ttl %q is no duration such as 10m", options["ttl"])
	}
	if options["sign-method"] == "" {
		return fmt.Errorf("the option sign-method is missing; %s", form)
	}
	p.Login.Keys, err = access.ParseLoginKeys(options["sign-method"], keys["priv-key"], keys["pub-key"])
	return err
}

// readRootPassword returns "" if neither variable is set. The file takes precedence, as in Bitnami's images.
func readRootPassword(environ []string) (string, error) {
	variables := map[string]string{}
	for _, variable := range environ {
		name, text, _ := strings.Cut(variable, "=")
		variables[name] = text
	}
	name, password := rootPassword, variables[rootPassword]
	if path := variables[rootPasswordFile]; path != "" {
		content, err := input.ReadText(path)
		if err != nil {
			return "", fmt.Errorf("%s: %w", rootPasswordFile, err)
		}
		if name, password = rootPasswordFile, strings.TrimRight(string(content), "\r\n"); password == "" {
			return "", fmt.Errorf("%s: %s is empty; put the password of the user root into it", name, path)
		}
	}
	if len(password) > access.MaxPasswordBytes {
		return "", fmt.Errorf("%s: the password has %d bytes; bcrypt takes at most %d", name, len(password), access.MaxPasswordBytes)
	}
	return password, nil
}
