package transfer

import (
	"fmt"
	"time"

	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/internal/state/setup"
	"github.com/settkv/sett/internal/storage/manifest"
	"github.com/settkv/sett/kv"
)

// Setup is the tokens, users, policies, quotas and settings of a source, in the form that a standby follows too.
type Setup struct {
	pair.Setup
	RequiresTokens bool
}

// SetupOfBackup converts the setup of a scheduled backup. It returns nil for nil.
func SetupOfBackup(m *manifest.Setup) *Setup {
	if m == nil {
		return nil
	}
	s := &Setup{pair.Setup{Access: setup.Changes(m, time.Now()), Settings: &m.Settings}, m.Closed}
	for _, q := range m.Quotas {
		s.Quotas = append(s.Quotas, kv.DirectoryQuota{Directory: string(q.Directory), Quota: q.Quota})
	}
	return s
}

// String counts the parts of the setup.
func (s *Setup) String() string {
	policies := map[string]bool{}
	for _, c := range s.Access {
		if c.SetPolicy != nil {
			policies[c.SetPolicy.Name] = true
		}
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
