package tracing

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/net/http/httpguts"
)

// Each variable of the exporter has two names. The one for traces has precedence.
const (
	otlpAll    = "OTEL_EXPORTER_OTLP_"
	otlpTraces = "OTEL_EXPORTER_OTLP_TRACES_"
)

const (
	protocolHTTP = "http/protobuf"
	protocolGRPC = "grpc"
)

// maxQueuedSpans bounds OTEL_BSP_MAX_QUEUE_SIZE. A queued span takes one or two KiB, which no budget of the node counts.
const maxQueuedSpans = 1 << 18

// destination is the collector.
type destination struct{ url, protocol string }

func env(name string) string { return strings.TrimSpace(os.Getenv(name)) }

// readEnvironment returns the collector that the environment names. Its url is empty if traces are off.
func readEnvironment(log *slog.Logger) (destination, error) {
	exporter := strings.ToLower(env("OTEL_TRACES_EXPORTER"))
	if strings.EqualFold(env("OTEL_SDK_DISABLED"), "true") || exporter == "none" {
		return destination{}, nil
	}
	d := destination{url: env(otlpTraces + "ENDPOINT")}
	base := env(otlpAll + "ENDPOINT")
	if d.url == "" && base == "" {
		if exporter != "" {
			return destination{}, errors.New("OTEL_TRACES_EXPORTER is set, but " + otlpAll + "ENDPOINT is not; set it to the collector's URL")
		}
		return destination{}, nil
	}
	if err := checkCollector(); err != nil {
		return destination{}, err
	}
	dropUnknownValues(log)
	d.protocol = strings.ToLower(cmp.Or(env(otlpTraces+"PROTOCOL"), env(otlpAll+"PROTOCOL"), protocolHTTP))
	if d.url == "" {
		d.url = base
		if d.protocol == protocolHTTP {
			d.url = strings.TrimSuffix(base, "/") + "/v1/traces"
		}
	}
	return d, nil
}

// checkVariable checks a variable with f, if it is set.
func checkVariable(name string, f func(value string) error) error {
	if v := env(name); v != "" {
		if err := f(v); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// dropUnknownValues logs and ignores the options whose values Sett doesn't support, as OpenTelemetry specifies:
// platforms set them for programs of all languages. It unsets them, because the SDK reads the environment itself.
func dropUnknownValues(log *slog.Logger) {
	check := func(name string, f func(value string) error) {
		if err := checkVariable(name, f); err != nil {
			log.Warn("a variable is ignored, and its default holds", "error", errors.Join(err, os.Unsetenv(name)))
		}
	}
	const hourMillis = 3600_000
	check("OTEL_SDK_DISABLED", oneOf("true", "false"))
	check("OTEL_TRACES_EXPORTER", oneOf("otlp", "none"))
	check("OTEL_TRACES_SAMPLER", oneOf("always_on", "always_off", "traceidratio", "parentbased_always_on", "parentbased_always_off", "parentbased_traceidratio"))
	if strings.HasSuffix(strings.ToLower(env("OTEL_TRACES_SAMPLER")), "traceidratio") {
		check("OTEL_TRACES_SAMPLER_ARG", checkRatio)
	}
	check("OTEL_SERVICE_NAME", checkText)
	check("OTEL_RESOURCE_ATTRIBUTES", pairs(func(name, value string) error { return checkText(name + value) }))
	check("OTEL_BSP_MAX_QUEUE_SIZE", upTo(maxQueuedSpans, "spans"))
	check("OTEL_BSP_MAX_EXPORT_BATCH_SIZE", upTo(maxQueuedSpans, "spans"))
	check("OTEL_BSP_SCHEDULE_DELAY", upTo(hourMillis, "milliseconds"))
	check("OTEL_BSP_EXPORT_TIMEOUT", upTo(hourMillis, "milliseconds"))
	for _, prefix := range []string{otlpAll, otlpTraces} {
		check(prefix+"PROTOCOL", oneOf(protocolHTTP, protocolGRPC))
		check(prefix+"COMPRESSION", oneOf("gzip", "none"))
		check(prefix+"TIMEOUT", upTo(hourMillis, "milliseconds"))
	}
}

// checkCollector checks the address and the credentials of the collector. For a wrong one, the SDK would use its
// default, which can be another collector, and would print the value to standard error even if it is a secret.
func checkCollector() error {
	var errs []error
	for _, prefix := range []string{otlpAll, otlpTraces} {
		errs = append(errs, checkVariable(prefix+"ENDPOINT", checkURL), checkVariable(prefix+"HEADERS", pairs(checkHeader)),
			checkVariable(prefix+"CERTIFICATE", checkCertificates))
		cert, key := prefix+"CLIENT_CERTIFICATE", prefix+"CLIENT_KEY"
		if env(cert) != "" || env(key) != "" {
			if _, err := tls.LoadX509KeyPair(env(cert), env(key)); err != nil {
				errs = append(errs, fmt.Errorf("%s and %s must name the PEM files of a certificate and its key: %w", cert, key, err))
			}
		}
	}
	return errors.Join(errs...)
}

func oneOf(words ...string) func(string) error {
	return func(v string) error {
		if !slices.Contains(words, strings.ToLower(v)) {
			return fmt.Errorf("%q is not supported; use one of %s", v, strings.Join(words, ", "))
		}
		return nil
	}
}

func upTo(most int, unit string) func(string) error {
	return func(v string) error {
		if n, err := strconv.Atoi(v); err != nil || n < 1 || n > most {
			return fmt.Errorf("%q is not a number of %s from 1 to %d", v, unit, most)
		}
		return nil
	}
}

func checkRatio(v string) error {
	if r, err := strconv.ParseFloat(v, 64); err == nil && r >= 0 && r <= 1 {
		return nil
	}
	return fmt.Errorf("%q is not a number from 0 to 1, such as 0.01", v)
}

// checkText rejects text that protobuf can't encode. One such attribute would fail every export.
func checkText(v string) error {
	if !utf8.ValidString(v) {
		return errors.New("the text is not UTF-8")
	}
	return nil
}

// checkURL doesn't quote v, which may have a password.
func checkURL(v string) error {
	u, err := url.Parse(v)
	switch {
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "":
		return errors.New("the value is not a URL such as http://collector:4318; it must begin with http:// or https://")
	case u.User != nil || strings.ContainsAny(v, "?#"):
		return errors.New("the URL must have no user, query or fragment; put credentials in " + otlpAll + "HEADERS")
	}
	return nil
}

// pairs returns the check of a list of name=value. Its errors quote nothing, because a list of headers has secrets.
func pairs(check func(name, value string) error) func(string) error {
	return func(list string) error {
		for i, pair := range strings.Split(list, ",") {
			name, value, ok := strings.Cut(pair, "=")
			value, err := url.PathUnescape(value)
			if name = strings.TrimSpace(name); !ok || name == "" || err != nil {
				return fmt.Errorf("item %d is not name=value; separate items by commas, and write %%2C for a comma and %%25 for %% in a value", i+1)
			}
			if err := check(name, strings.TrimSpace(value)); err != nil {
				return fmt.Errorf("item %d: %w", i+1, err)
			}
		}
		return nil
	}
}

func checkHeader(name, value string) error {
	if !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
		return errors.New("the name or the value has a character that HTTP headers must not have")
	}
	return nil
}

func checkCertificates(path string) error {
	pem, err := os.ReadFile(path)
	if err == nil && !x509.NewCertPool().AppendCertsFromPEM(pem) {
		return fmt.Errorf("%s has no certificate in PEM format", path)
	}
	return err
}
