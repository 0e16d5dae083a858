package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/streams/erasure"
)

func referenceFlag(f *pflag.FlagSet, into *string) {
	f.StringVar(into, "reference", "", "with --purge, store this text in the receipt, such as a ticket number; do not put personal data in it")
}

// checkReference also clears a reference that comes from a setting, which would join unrelated requests.
func (a *app) checkReference(cmd *cobra.Command, purge bool, reference *string) error {
	if !a.typed(cmd, "reference") {
		*reference = ""
		return nil
	}
	if !purge {
		return usage("--reference requires --purge, because only a purge has a receipt; nothing was deleted")
	}
	if err := erasure.CheckReference(*reference); err != nil {
		return usage("--reference: %w", err)
	}
	return nil
}

// receiptNotice returns the lines that follow a result with a receipt.
func (a *app) receiptNotice(ctx context.Context, tg target, id string) string {
	if id == "" || a.json {
		return ""
	}
	when := usualPurgeTime
	// The delete has succeeded, so a receipt that cannot be read only makes the time less exact.
	_ = a.withTarget(ctx, tg, node.ModeRead, func(c *client.Client) error {
		found, err := c.FindReceipts(ctx, id)
		if len(found) > 0 {
			when = "by " + roundUp(found[0].Deadline).UTC().Format(time.RFC3339)
		}
		return err
	})
	return fmt.Sprintf("\nA running auditor removes the rows %s.\nReceipt %s. To see when it is complete, run strandline receipts show %[2]s", when, id)
}

const usualPurgeTime = "in about three read graces (see strandline grace)"

// purgeNotice is receiptNotice for rm --purge, which also works below the format level of receipts.
func (a *app) purgeNotice(ctx context.Context, tg target, id string) string {
	if id == "" {
		return "\nA running auditor removes the rows " + usualPurgeTime + ".\n" +
			"This purge has no receipt, because receipts need format level 0.7.0; see strandline upgrade."
	}
	return a.receiptNotice(ctx, tg, id)
}

func (a *deleteCommands) receiptsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "receipts", Short: "List and show the receipts of erasures and purges",
		Long: "A receipt is pending until the auditor has checked every bucket and found no copy of its rows. " +
			"It is then complete if all that its request named was searched. " +
			"Otherwise it is partial, until a later request with its reference or ID erases the rest or records a review.\n\n" +
			"Pending receipts are kept, and so are the newest " + countText(erasure.KeptReceipts) + " complete ones with a reference, and as many without one. The same bounds apply separately to partial ones. " +
			"A limited token sees only the receipts of its own requests.",
	}
	cmd.AddCommand(a.receiptsList(), a.receiptsShow())
	return cmd
}

func (a *deleteCommands) receiptsList() *cobra.Command {
	cmd := &cobra.Command{Use: "ls", Aliases: []string{"list"}, Short: "List receipts, newest first", Args: cobra.NoArgs}
	tg := newTarget(cmd.Flags())
	state := cmd.Flags().String("state", "", "list only the receipts that are pending, partial or complete")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if !slices.Contains([]string{"", client.ReceiptPending, client.ReceiptPartial, client.ReceiptComplete}, *state) {
			return usage("--state %q: use pending, partial or complete", *state)
		}
		return a.withTarget(cmd.Context(), tg, node.ModeRead, func(c *client.Client) error {
			var all []client.Receipt
			for r, err := range c.Receipts(cmd.Context(), client.ReceiptOptions{State: *state}) {
				if err != nil {
					return err
				}
				all = append(all, r)
			}
			if a.json {
				return a.printReceiptLines(all)
			}
			return a.printReceiptTable(all)
		})
	}
	return cmd
}

func (a *deleteCommands) receiptsShow() *cobra.Command {
	cmd := &cobra.Command{
		Use: "show {ID | REFERENCE}", Short: "Show a receipt, why it is not complete, and what it does not cover",
		Long: "A reference can have several receipts. They are shown newest first, and with --json one per line.",
		Args: cobra.ExactArgs(1),
	}
	tg := newTarget(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if args[0] == "" {
			return usage("give a receipt's ID or reference; see strandline receipts ls")
		}
		return a.withTarget(cmd.Context(), tg, node.ModeRead, func(c *client.Client) error {
			found, err := c.FindReceipts(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			if len(found) == 0 {
				return fmt.Errorf("no receipt has the ID or reference %q; see strandline receipts ls", args[0])
			}
			if a.json {
				return a.printReceiptLines(found)
			}
			return a.printReceipts(found)
		})
	}
	return cmd
}

func (a *deleteCommands) printReceiptLines(all []client.Receipt) error {
	lines := json.NewEncoder(a.jsonOut())
	for i := range all {
		if err := lines.Encode(&all[i]); err != nil {
			return err
		}
	}
	return nil
}

// roundUp keeps a deadline an upper bound when it is shown in whole seconds, as the console does.
func roundUp(t time.Time) time.Time { return t.Add(time.Second - 1).Truncate(time.Second) }

func receiptState(r *client.Receipt) string {
	state := r.State
	if r.Overdue {
		state += ", overdue"
	}
	if r.Unchecked > 0 {
		state += ", " + rowCount(r.Unchecked) + " unchecked"
	}
	if r.Review != nil {
		state += ", " + rowCount(r.Review.Rows) + " reviewed and kept"
	}
	return state
}

// hasRowCount reports false for a purge that deleted no rows itself. It does not count those that were deleted before it.
func hasRowCount(r *client.Receipt) bool { return r.Rows > 0 || r.Kind == string(erasure.KindErase) }

func receiptRows(r *client.Receipt) string {
	if !hasRowCount(r) {
		return "-"
	}
	if r.RowsEstimated {
		return "about " + num(r.Rows)
	}
	return num(r.Rows)
}

func (a *deleteCommands) printReceiptTable(all []client.Receipt) error {
	if len(all) == 0 {
		_, err := fmt.Fprintln(a.out, "No receipts.")
		return err
	}
	lines := [][]string{{"ID", "REFERENCE", "KIND", "ROWS", "STATE", "DEADLINE"}}
	for i := range all {
		r, reference := &all[i], "-"
		if r.Reference != "" {
			reference = printable.Name(r.Reference)
		}
		lines = append(lines, []string{r.ID, reference, r.Kind, receiptRows(r), receiptState(r), roundUp(r.Deadline).Format(time.RFC3339)})
	}
	return table(a.out, lines)
}

func (a *deleteCommands) printReceipts(all []client.Receipt) error {
	for i := range all {
		if err := table(a.out, receiptFields(&all[i])); err != nil {
			return err
		}
		fmt.Fprintln(a.out)
	}
	_, err := fmt.Fprintf(a.out, "Not covered:\n  - %s\n", strings.Join(all[0].NotCovered, "\n  - "))
	return err
}

func receiptFields(r *client.Receipt) (lines [][]string) {
	add := func(name, value string) {
		if value != "" {
			lines = append(lines, []string{name, strings.Join(strings.Fields(value), " ")})
		}
	}
	addTime := func(name string, t time.Time) {
		if !t.IsZero() {
			add(name, t.Format(time.RFC3339))
		}
	}
	add("Receipt", r.ID)
	add("Reference", r.Reference)
	add("Kind", r.Kind)
	add("Requested by", r.RequestedBy)
	addTime("Requested at", r.RequestedAt)
	if hasRowCount(r) {
		add("Rows", receiptRows(r)+" in "+countOf(r.Streams, "stream"))
	} else {
		add("Rows", "any that were already deleted, in "+countOf(r.Streams, "stream"))
	}
	if r.Superseded > 0 {
		add("Superseded", countOf(r.Superseded, "older value")+" of compacted keys, erased too")
	}
	for _, prefix := range r.LimitedTo {
		lines = append(lines, []string{"Token limited to", strconv.Quote(prefix)})
	}
	if r.Review != nil {
		add("Reviewed", fmt.Sprintf("%s kept %s at %s", r.Review.By, rowCount(r.Review.Rows), r.Review.At.Format(time.RFC3339)))
	}
	add("Resolved by", r.ResolvedBy)
	addTime("Deadline", roundUp(r.Deadline))
	add("State", receiptState(r))
	for _, reason := range r.Reasons {
		add("Reason", reason.Code+": "+reason.Detail)
	}
	addTime("Checked at", r.CheckedAt)
	addTime("Completed at", roundUp(r.CompletedAt))
	add("Buckets", strings.Join(r.Buckets, ", "))
	for _, caveat := range r.Caveats {
		add("Caveat", caveat)
	}
	return lines
}
