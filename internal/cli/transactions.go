package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/node"
)

func (a *kafkaCommands) transactionsCommand() *cobra.Command {
	return parentCommand(&cobra.Command{
		Use:   "transactions",
		Short: "List, describe and abort open Kafka transactions",
		Long: "Readers of committed records stop at an open transaction until it ends or times out. " +
			"Without --server, these commands use the catalog and need no running writer.",
	}, a.transactionsList(), a.transactionsDescribe(), a.transactionsAbort())
}

func (a *kafkaCommands) transactionsList() *cobra.Command {
	cmd := &cobra.Command{Use: "list", Aliases: []string{"ls"}, Short: "List the open transactions, oldest first", Args: cobra.NoArgs}
	tg := newTarget(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return a.withTarget(cmd.Context(), tg, node.ModeRead, func(c *client.Client) error {
			open, err := c.Transactions(cmd.Context(), "")
			if err != nil {
				return err
			}
			if a.json || len(open) == 0 {
				return printResult(a.app, open, "No transaction is open.")
			}
			rows := [][]string{{"ID", "NUMBER", "AGE", "TIMEOUT", "TOPICS"}}
			for i := range open {
				t := &open[i]
				topics := cmp.Or(strings.Join(slices.Sorted(maps.Keys(t.Partitions)), ", "), "-")
				rows = append(rows, []string{t.ID, fmt.Sprint(t.Number), secondsText(t.AgeSeconds), timeoutText(t), topics})
			}
			defer a.warnOverdue(open...)
			return table(a.out, rows)
		})
	}
	return cmd
}

func overdue(t client.Transaction) bool { return t.AgeSeconds > t.TimeoutSeconds }

func timeoutText(t *client.Transaction) string {
	if overdue(*t) {
		return secondsText(t.TimeoutSeconds) + " (overdue)"
	}
	return secondsText(t.TimeoutSeconds)
}

func (a *kafkaCommands) warnOverdue(open ...client.Transaction) {
	if slices.ContainsFunc(open, overdue) {
		fmt.Fprintln(a.err, "strandline: warning: an overdue transaction may still commit, because its timeout does not count outages; check the writers with strandline status; to end it now, run strandline transactions abort ID")
	}
}

func secondsText(seconds float64) string {
	return time.Duration(seconds * float64(time.Second)).Round(time.Second / 10).String()
}

func (a *kafkaCommands) transactionsDescribe() *cobra.Command {
	cmd := &cobra.Command{Use: "describe ID", Short: "Show the open transaction of a transactional ID"}
	return a.onTransaction(cmd, node.ModeRead, func(c *client.Client, id string) error {
		t, err := findTransaction(cmd.Context(), c, id)
		if err != nil {
			return err
		}
		defer a.warnOverdue(*t)
		if a.json {
			return a.printJSON(t)
		}
		rows := [][]string{
			{"ID", t.ID},
			{"Number", fmt.Sprint(t.Number)},
			{"Producer", fmt.Sprintf("%d, epoch %d", t.ProducerID, t.Epoch)},
			{"Started", fmt.Sprintf("%s (%s ago)", t.Started.Format(time.RFC3339), secondsText(t.AgeSeconds))},
			{"Timeout", timeoutText(t)},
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

func (a *kafkaCommands) transactionsAbort() *cobra.Command {
	cmd := &cobra.Command{
		Use: "abort ID", Short: "Abort a transaction, which permanently deletes its records",
		Long: "Its producer gets the same error as after a timeout. " +
			"A stopped Flink job commits its open transactions when it recovers, so aborting one of those loses data.",
	}
	number := cmd.Flags().Uint64("number", 0, "abort only if the open transaction has this number, as shown by list")
	yes := yesFlag(cmd.Flags())
	return a.onTransaction(cmd, node.ModeWrite, func(c *client.Client, id string) error {
		t, err := findTransaction(cmd.Context(), c, id)
		unseen := errors.Is(err, client.ErrForbidden) // the admin scope does not include view
		if err != nil && !unseen {
			return err
		}
		if err := a.confirmAbort(cmd.Context(), id, t, *yes); err != nil {
			return err
		}
		if unseen {
			return a.abortUnseen(cmd.Context(), c, id, *number)
		}
		if err := c.AbortTransaction(cmd.Context(), t.ID, cmp.Or(*number, t.Number)); err != nil {
			return err
		}
		return printResult(a.app, t, fmt.Sprintf("Aborted transaction %d of %q after %s.", t.Number, t.ID, secondsText(t.AgeSeconds)))
	})
}

// abortUnseen aborts a transaction that the caller may not look up. number may be 0.
func (a *kafkaCommands) abortUnseen(ctx context.Context, c *client.Client, id string, number uint64) error {
	if err := c.AbortTransaction(ctx, id, number); err != nil {
		return err
	}
	return printResult(a.app, struct {
		ID     string `json:"id"`
		Number uint64 `json:"number,omitempty,string"`
	}{id, number}, fmt.Sprintf("Aborted the transaction of %q.", id))
}

func findTransaction(ctx context.Context, c *client.Client, id string) (*client.Transaction, error) {
	open, err := c.Transactions(ctx, id)
	if p, ok := errors.AsType[*client.Problem](err); err != nil && (!ok || p.Code != "no-such-transaction") {
		return nil, err
	}
	if len(open) != 1 || open[0].ID != id {
		return nil, fmt.Errorf("%w; see strandline transactions list", cmp.Or(err, txn.ErrNotOpen))
	}
	return &open[0], nil
}

// onTransaction makes a command run f with the transactional ID in its argument.
func (a *kafkaCommands) onTransaction(cmd *cobra.Command, mode node.Mode, f func(*client.Client, string) error) *cobra.Command {
	tg := newTarget(cmd.Flags())
	cmd.Args = cobra.ExactArgs(1)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if args[0] == "" {
			return usage("the transactional ID is empty; see strandline transactions list")
		}
		return a.withTarget(cmd.Context(), tg, mode, func(c *client.Client) error { return f(c, args[0]) })
	}
	return cmd
}
