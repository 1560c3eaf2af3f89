package main

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/settkv/sett/config"
)

func deployFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile("../../deploy/" + path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// Helm reads no file outside of a chart, so the chart has a copy.
func TestChartHasTheAlertsOfObserve(t *testing.T) {
	if deployFile(t, "helm/sett/files/alerts.yml") != deployFile(t, "observe/alerts.yml") {
		t.Error("copy deploy/observe/alerts.yml to deploy/helm/sett/files")
	}
}

func TestChartSchemaListsTheSettings(t *testing.T) {
	type schema struct {
		Properties    map[string]schema
		PropertyNames struct{ Enum []string }
	}
	var values schema
	if err := json.Unmarshal([]byte(deployFile(t, "helm/sett/values.schema.json")), &values); err != nil {
		t.Fatal(err)
	}
	// The chart sets these itself, or can't work with them.
	known := strings.Fields(`config id data-dir http-addr http-advertise probe-addr probe-tls etcd-addr etcd-advertise raft-addr raft-advertise
		gossip-addr gossip-advertise bootstrap-expect join nonvoter cluster-secret cluster-secret-file insecure
		tls-cert tls-key tls-client-ca backup-target backup-interval backup-keep backup-keep-for
		secure tls-names hold-feature-level home`)
	settings := values.Properties["settings"]
	known = append(known, slices.DeleteFunc(settings.PropertyNames.Enum, func(name string) bool { return name == "badger" })...)
	for _, name := range settings.Properties["badger"].PropertyNames.Enum {
		known = append(known, "badger-"+strings.ReplaceAll(name, "_", "-"))
	}
	flags := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	config.AddFlags(flags)
	flags.VisitAll(func(f *pflag.Flag) {
		if !slices.Contains(known, f.Name) {
			t.Errorf("add %s to the settings in deploy/helm/sett/values.schema.json", f.Name)
		}
	})
	for _, name := range known {
		if flags.Lookup(name) == nil {
			t.Errorf("the chart has the setting %s, which a node rejects", name)
		}
	}
}
