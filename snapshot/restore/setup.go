package restore

import (
	"fmt"
	"time"

	"github.com/settkv/sett/internal/manifest"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/setup"
)

// Setup is the tokens, users, policies, quotas and settings of a source.
type Setup struct {
	// Access builds all policies and tokens from nothing.
	Access []kv.AccessChange
	// Settings is nil if the source has neither settings nor quotas.
	Settings       *kv.ClusterSettings
	Quotas         []kv.DirectoryQuota
	RequiresTokens bool
}

// SetupOfBackup converts the setup of a scheduled backup. It returns nil for nil.
func SetupOfBackup(m *manifest.Setup) *Setup {
	if m == nil {
		return nil
	}
	s := &Setup{Access: setup.Changes(m, time.Now()), Settings: &m.Settings, RequiresTokens: m.Closed}
	for _, q := range m.Quotas {
		s.Quotas = append(s.Quotas, kv.DirectoryQuota{Directory: string(q.Directory), Quota: q.Quota})
	}
	return s
}

// String counts the parts of the setup.
func (s *Setup) String() string {
	policies := map[string]bool{}
	for _, p := range s.policies() {
		policies[p.Name] = true
	}
	if s.Settings == nil {
		return fmt.Sprintf("%d users and %d roles", len(s.tokens()), len(policies))
	}
	return fmt.Sprintf("the settings, %d tokens, %d policies and %d quotas",
		len(s.tokens()), len(policies), len(s.Quotas))
}

func (s *Setup) tokens() (all []kv.Token) {
	for _, c := range s.Access {
		if c.SetToken != nil {
			all = append(all, *c.SetToken)
		}
	}
	return all
}

func (s *Setup) policies() (all []kv.Policy) {
	for _, c := range s.Access {
		if c.SetPolicy != nil {
			all = append(all, *c.SetPolicy)
		}
	}
	return all
}
