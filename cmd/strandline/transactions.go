package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/service/node"
	"github.com/strandline/strandline/internal/state/txn"
)

func (a *app) transactionsCommand() *cobra.Command {
	return parentCommand(&cobra.Command{
		Use:   "transactions",
		Short: "List, describe and abort open Kafka transactions",
		Long: "Readers of committed records stop at an open transaction until it ends or times out. " +
			"Without --server, these commands use the catalog and need no running writer.",
	}, a.transactionsList(), a.transactionsDescribe(), a.transactionsAbort())
}

func (a *app) transactionsList() *cobra.Command {
	cmd := &cobra.Command{Use: "list", Aliases: []string{"ls"}, Short: "List the open transactions, oldest first", Args: cobra.NoArgs}
	tg := newTarget(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return a.withTarget(cmd.Context(), tg, node.ModeRead, func(c *client.Client) error {
			open, err := c.Transactions(cmd.Context(), "")
			if err != nil {
				return err
			}
			if a.json || len(open) == 0 {
				return printResult(a, open, "No transaction is open.")
			}
			rows := [][]string{{"ID", "NUMBER", "AGE", "TIMEOUT", "TOPICS"}}
			for i := range open {
				t := &open[i]
				topics := cmp.Or(strings.Join(slices.Sorted(maps.Keys(t.Partitions)), ", "), "-")
				rows = append(rows, []string{t.ID, fmt.Sprint(t.Number), secondsText(t.AgeSeconds), secondsText(t.TimeoutSeconds), topics})
			}
			return table(a.out, rows)
		})
	}
	return cmd
}

func secondsText(seconds float64) string {
	return time.Duration(seconds * float64(time.Second)).Round(time.Second / 10).String()
}

func (a *app) transactionsDescribe() *cobra.Command {
	cmd := &cobra.Command{Use: "describe ID", Short: "Show the open transaction of a transactional ID"}
	return a.onTransaction(cmd, node.ModeRead, func(_ *client.Client, t *client.Transaction) error {
		if a.json {
			return a.printJSON(t)
		}
		rows := [][]string{
			{"ID", t.ID},
			{"Number", fmt.Sprint(t.Number)},
			{"Producer", fmt.Sprintf("%d, epoch %d", t.ProducerID, t.Epoch)},
			{"Started", fmt.Sprintf("%s (%s ago)", t.Started.Format(time.RFC3339), secondsText(t.AgeSeconds))},
			{"Timeout", secondsText(t.TimeoutSeconds)},
		}
		for _, name := range slices.Sorted(maps.Keys(t.Partitions)) {
			rows = append(rows, []string{"Topic", fmt.Sprintf("%s, partitions %v", name, t.Partitions[name])})
		}
		for _, name := range t.Groups {
			rows = append(rows, []string{"Group", name})
		}
		return table(a.out, rows)
	})
}

func (a *app) transactionsAbort() *cobra.Command {
	cmd := &cobra.Command{
		Use: "abort ID", Short: "Abort a transaction, which permanently deletes its records",
		Long: "Its producer gets the same error as after a timeout. " +
			"A stopped Flink job commits its open transactions when it recovers, so aborting one of those loses data.",
	}
	number := cmd.Flags().Uint64("number", 0, "abort only if the open transaction has this number, as shown by list")
	return a.onTransaction(cmd, node.ModeWrite, func(c *client.Client, t *client.Transaction) error {
		if err := c.AbortTransaction(cmd.Context(), t.ID, cmp.Or(*number, t.Number)); err != nil {
			return err
		}
		return printResult(a, t, fmt.Sprintf("Aborted transaction %d of %q after %s.", t.Number, t.ID, secondsText(t.AgeSeconds)))
	})
}

// onTransaction makes a command run f with the open transaction of its argument.
func (a *app) onTransaction(cmd *cobra.Command, mode node.Mode, f func(*client.Client, *client.Transaction) error) *cobra.Command {
	tg := newTarget(cmd.Flags())
	cmd.Args = cobra.ExactArgs(1)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if args[0] == "" {
			return usage("the transactional ID is empty; see strandline transactions list")
		}
		return a.withTarget(cmd.Context(), tg, mode, func(c *client.Client) error {
			open, err := c.Transactions(cmd.Context(), args[0])
			if err != nil || len(open) != 1 || open[0].ID != args[0] {
				return fmt.Errorf("%w; see strandline transactions list", cmp.Or(err, txn.ErrNotOpen))
			}
			return f(c, &open[0])
		})
	}
	return cmd
}
