package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/wire"
)

func (a *app) pinsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "pins",
		Short: "List pins",
		Args:  cobra.NoArgs,
	}
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, _ []string) error {
		pins, err := cl.Pins(ctx)
		if err != nil {
			return err
		}
		if conn.output != outputJSON {
			return printPins(a.out, conn.output, pins)
		}
		return printJSON(a.out, wire.NewPins(pins))
	})
}
