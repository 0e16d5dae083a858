package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// listedUnchecked is how many ranges the text output lists. --json has more.
const listedUnchecked = 10

func (a *deleteCommands) eraseCommand() *cobra.Command {
	var f eraseFlags
	var b backendFlags
	var at clientFlags
	cmd := &cobra.Command{
		Use:   "erase {--stream STREAM | --prefix PREFIX | --topic TOPIC} MATCH...",
		Short: "Permanently delete the rows that match a field, text, key or position",
		Long: "A row is erased if any value matches. The flags can be repeated, and all values cost one pass over the selection. " +
			"A file has one value per line, and - is standard input. The values are never stored or logged.\n\n" +
			"It covers every row that was acknowledged before it. Once it returns, no new read returns those rows, and all others keep their positions. " +
			"An auditor then removes the bytes from the bucket; see strandline receipts. If a compacted key's newest value is erased, so are its older ones.\n\n" +
			"On a terminal, it shows the count and asks first. After an interruption, run the same command again.\n\n" +
			"Rows that cannot be read or parsed are listed, and the exit code is 3. With --where, those are payloads that are not JSON " +
			"or have an array on the path; search them with --contains.",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 { // not quoted, because it may be part of a value
				return usage("erase takes only flags; quote a value that has spaces, and repeat a flag for each value")
			}
			return f.checkEmpty()
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			defer a.limitBatchMemory()()
			r, err := f.request(func(flag string) bool { return a.typed(cmd, flag) }, a.in)
			if err != nil {
				return err
			}
			return a.erase(cmd.Context(), target{backend: &b, at: &at}, r, f.yes)
		},
	}
	f.register(cmd.Flags())
	b.register(cmd.Flags())
	at.register(cmd.Flags(), "", askServer)
	return cmd
}

func (a *deleteCommands) erase(ctx context.Context, tg target, r client.EraseRequest, yes bool) error {
	// Standard input may have had the values, so the answer then comes from the terminal that shows the question.
	if terminal, ok := a.err.(io.Reader); ok && isTerminal(a.err) && !isTerminal(a.in) {
		a.in = terminal
	}
	if !r.DryRun && !yes && a.interactive() {
		preview := r
		preview.DryRun = true
		found, err := a.runErasure(ctx, tg, preview)
		if err != nil {
			return err
		}
		if found.Refusal != "" {
			return errors.New(found.Refusal)
		}
		a.warnOfErasure(&r, &found)
		if err := a.askToDelete(ctx, "Found "+matchText(&found)+"\n"); err != nil {
			return err
		}
	}
	done, err := a.runErasure(ctx, tg, r)
	if err != nil {
		return err
	}
	if err := printResult(a.app, done, erasedText(&done)); err != nil {
		return err
	}
	a.warnOfErasure(&r, &done)
	if done.Unchecked > 0 {
		return &exitError{code: exitDamage}
	}
	return nil
}

// runErasure leaves unchecked rows to the caller.
func (a *deleteCommands) runErasure(ctx context.Context, tg target, r client.EraseRequest) (done client.Erased, _ error) {
	err := a.runDeletion(ctx, tg, node.ModeWrite, deletion{
		prefix: r.Prefix, allStreams: r.AllStreams,
		here: func(s *broker.Session, _ []catalog.Topology) (err error) {
			done, err = httpapi.Erase(ctx, s, r, nil)
			return err
		},
		atServer: func(c *client.Client) (err error) {
			done, err = c.Erase(ctx, r)
			if errors.Is(err, client.ErrUnchecked) {
				return nil
			}
			return err
		},
	})
	if err != nil {
		return done, explainErasure(&r, err)
	}
	return done, nil
}

// explainErasure words a refusal alike, whether it comes from a writer or from this process.
func explainErasure(r *client.EraseRequest, err error) error {
	if r.Stream != "" && broker.IsAny(err, catalog.ErrNotFound, client.ErrNoStream) && !stillApplies(err) {
		return fmt.Errorf("%w, or use --topic for a Kafka topic", explainMissing(r.Stream, err))
	}
	text := err.Error()
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Status == http.StatusBadRequest {
		text = p.Detail
	}
	for _, kind := range []error{broker.ErrInvalid, streamops.ErrInvalid} {
		if reason, ok := strings.CutPrefix(text, kind.Error()+": "); ok {
			return &refusedErasureError{reason: reason, cause: err}
		}
	}
	return err
}

// refusedErasureError prints only the reason of its cause.
type refusedErasureError struct {
	reason string
	cause  error
}

func (e *refusedErasureError) Error() string { return e.reason }
func (e *refusedErasureError) Unwrap() error { return e.cause }

// warnOfErasure reports why rows may have been missed. It quotes no value.
func (a *deleteCommands) warnOfErasure(r *client.EraseRequest, e *client.Erased) {
	if e.Refusal != "" {
		a.warnf("the erasure would be refused: %s", e.Refusal)
	}
	if e.SelectedStreams == 0 && r.Prefix != "" {
		a.warnf("no stream has the prefix %q; see strandline streams", r.Prefix)
	}
	for _, path := range e.MissingFields {
		a.warnf("no searched row has the field %q; check its spelling and case", path)
	}
	for _, values := range r.Where {
		if e.Rows == 0 && slices.ContainsFunc(values, func(v string) bool { return strings.HasPrefix(v, "=") }) {
			a.warnf("a value of --where starts with =; write PATH=VALUE with one equals sign")
			break
		}
	}
	fmt.Fprint(a.err, missingRowsText(e), uncheckedText(e))
}

func rowCount(n uint64) string { return printable.Count(int(n), "row") }

func matchText(e *client.Erased) string {
	text := fmt.Sprintf("%s in %s, of %s searched.", rowCount(e.Rows), printable.Count(e.Streams, "stream"), rowCount(e.Searched))
	if e.Superseded > 0 {
		text += fmt.Sprintf(" Also %s of the same compacted keys.", printable.Count(int(e.Superseded), "older value"))
	}
	if e.Rows+e.Superseded == 0 {
		text += " No row matched."
	}
	if len(e.LimitedTo) > 0 {
		text += fmt.Sprintf("\nThe token's streams limited the search to the prefixes %s. To search all, use a token without limits.", printable.List(e.LimitedTo))
	}
	return text
}

func erasedText(e *client.Erased) string {
	if e.DryRun {
		return "Would erase " + matchText(e) + "\nThis was a dry run; nothing was deleted."
	}
	text := "Erased " + matchText(e) + "\nReceipt " + e.Receipt
	if e.ReceiptRows != e.Rows {
		text += ", which covers " + rowCount(e.ReceiptRows) + ","
	}
	if e.State == "complete" {
		return text + " is complete."
	}
	work := "removes the bytes"
	if e.ReceiptRows+e.Superseded == 0 {
		work = "completes it"
	}
	return fmt.Sprintf("%s is pending. A running auditor %s by %s.\nSee strandline receipts show %s", text, work, roundUp(e.Deadline).UTC().Format(time.RFC3339), e.Receipt)
}

func missingRowsText(e *client.Erased) string {
	if e.Missing == 0 {
		return ""
	}
	return fmt.Sprintf("strandline: warning: no row was found at %s (%s); check for a typing error, unless the rows were erased or deleted earlier\n",
		printable.Count(int(e.Missing), "position"), strings.Join(e.MissingSample[:min(len(e.MissingSample), listedUnchecked)], ", "))
}

func uncheckedText(e *client.Erased) string {
	if e.Unchecked == 0 {
		return ""
	}
	var text strings.Builder
	fmt.Fprintf(&text, "strandline: %s could not be checked, and may match:\n", rowCount(e.Unchecked))
	for _, u := range e.UncheckedSample[:min(len(e.UncheckedSample), listedUnchecked)] {
		place := ""
		switch first, last := segment.Pos(u.First), segment.Pos(u.Last); {
		case u.Stream == "":
		case first == last:
			place = fmt.Sprintf("%s %s: ", printable.Name(u.Stream), first)
		default:
			place = fmt.Sprintf("%s %s to %s: ", printable.Name(u.Stream), first, last)
		}
		fmt.Fprintf(&text, "  %s%s\n", place, u.Reason)
	}
	if len(e.UncheckedSample) > listedUnchecked {
		text.WriteString("  --json lists up to 100.\n")
	}
	text.WriteString("Search rows that do not parse with --contains, or erase them with --position.\n")
	return text.String()
}
