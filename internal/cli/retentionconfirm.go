package cli

import (
	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/streams/streamops"
)

func (a *deleteCommands) retentionConfirm() *cobra.Command {
	var b backendFlags
	cmd := &cobra.Command{
		Use: "confirm", Short: "Let rows expire again after a rebuild that may have lost a rule",
		Long: "A rebuild that finds a gap in the recovery journal stops all expiry. First check strandline retention ls and " +
			"strandline topology show, and set again what is missing. After this command, rows that are due are permanently deleted. " +
			"Such a rebuild also admits only tokens to the Kafka listener until this command, so check the users and ACLs too.",
		Args: cobra.NoArgs,
	}
	b.register(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		t, err := b.open(cmd.Context(), a.app, node.ModeWrite)
		if err != nil {
			return err
		}
		defer func() { err = closing(err, t) }()
		var out struct {
			WasHeld bool `json:"was_held"`
		}
		if out.WasHeld, err = streamops.New(t.Catalog, t.Classes, nil).ConfirmRules(cmd.Context()); err != nil {
			return err
		}
		if !out.WasHeld {
			return printResult(a.app, out, "Expiry is not on hold.")
		}
		return printResult(a.app, out, "Confirmed the retention rules. Rows expire again, and any Kafka users and ACLs apply again.")
	}
	return cmd
}
