package main

import (
	"slices"
	"strings"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/certs"
	"github.com/settkv/sett/node"
)

// adminSecretVariable names a file with the cluster secret. It is for commands that run beside secure nodes and can
// store no context, such as the chart's jobs.
const adminSecretVariable = "SETT_ADMIN_SECRET_FILE" //nolint:gosec // the name of a variable

// useAdminSecret makes c trust only nodes with that secret. Unless c has a login, it also takes the secret's token.
// That token must reach no other server, so it does nothing with a context, another authority or a plain endpoint.
func (c *connection) useAdminSecret() error {
	file := c.app.getenv(adminSecretVariable)
	plain := slices.ContainsFunc(c.endpoints, func(e string) bool { return !strings.HasPrefix(e, "https://") })
	if file == "" || plain || c.context != "" || c.profile.CACert != "" {
		return nil
	}
	secrets, err := (&config.Config{ClusterSecretFile: file}).Secrets()
	if err != nil {
		return usagef("%s: %w", adminSecretVariable, err)
	}
	trust, err := certs.ClientConfig(secrets[:1])
	if err != nil {
		return err
	}
	trust.Certificates = c.trust.Certificates
	c.trust = trust
	if c.token == "" && c.user.name == "" && !c.cmd.Flags().Changed("token") {
		c.tokenFrom = adminSecretVariable
		c.token, err = node.RecoveryToken(secrets[0])
	}
	return err
}
