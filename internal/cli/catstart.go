package cli

import (
	"context"
	"errors"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/server/stack"
)

// offsetFlag is a Kafka offset, or nil. Unlike pflag's integers, it does not read 010 as octal.
type offsetFlag struct{ value *int64 }

func (*offsetFlag) Type() string { return "int" }

func (f *offsetFlag) String() string {
	if f.value == nil {
		return ""
	}
	return strconv.FormatInt(*f.value, 10)
}

func (f *offsetFlag) Set(text string) error {
	offset, err := strconv.ParseInt(text, 10, 64)
	if err != nil || offset < 0 {
		return errors.New("use a Kafka offset from 0, or --tail for the last records")
	}
	f.value = &offset
	return nil
}

// ignoreInheritedAfter keeps a setting for the consumers' flag of the same name from shortening a read.
func (r *readFlags) ignoreInheritedAfter(a *rowCommands, cmd *cobra.Command) {
	if r.after == "" || a.typed(cmd, "after") {
		return
	}
	a.warnf("ignoring --after from %s; to resume a read, pass it on the command line", a.inheritedFrom(cmd, "after"))
	r.after = ""
}

// checkStart validates --after, and allows only one flag to choose the first row.
func (r *readFlags) checkStart(tailGiven bool) error {
	switch {
	case r.after != "" && r.from != "":
		return usage("--after and --from cannot be used together")
	case r.offset.value != nil && (r.from != "" || r.after != "" || tailGiven):
		return usage("--offset cannot be used with --from, --after or --tail; to resume a read, use only --after")
	}
	if _, err := broker.ParseRange("", r.after, "", 1); err != nil {
		return badPosition("--after", r.after)
	}
	return nil
}

// seekOffset starts a read without --server at --offset. If the offset is beyond the uploaded
// records, it leaves the whole read to the shard's owner.
func (r *readFlags) seekOffset(ctx context.Context, s *broker.Session, stream string, want *broker.Range) (err error) {
	if r.offset.value == nil {
		return nil
	}
	want.From, err = stack.New(s.Broker).Topics.For(s).StartAtOffset(ctx, stream, *r.offset.value)
	if errors.Is(err, broker.ErrUnpublished) && !r.omitsLocalRows() {
		return nil
	}
	r.offset.value = nil
	return err
}

// tokenOf returns what --after takes to continue after a row.
func tokenOf(row *coldload.Row) string {
	return (&client.Row{Epoch: row.Epoch, Term: row.Term, Row: row.Row}).Position()
}

// checkStartAtOwner refuses a start that would skip rows because the shard has not reached it. While there
// may be local rows, only their owner knows the end, and the broker requests them by position alone.
func (r *readFlags) checkStartAtOwner(ctx context.Context, via *route, want *broker.Range, rows rowSource) error {
	mayBeOfEarlierEpoch := want.BareFrom.Epoch > 1
	if !want.Resumed && !mayBeOfEarlierEpoch || r.omitsLocalRows() {
		return nil
	}
	return via.Read(ctx, func(c *client.Client) error {
		for _, err := range rows(c, client.ReadOptions{From: r.start(), After: r.after, Limit: 1}) {
			// A read could reach the owner although this check has not, and then succeed. A follow repeats the check.
			unchecked := errors.Is(err, client.ErrIncomplete) && !r.follow
			if unchecked || errors.Is(err, client.ErrInvalid) { // the read reports other failures itself
				return err
			}
		}
		return nil
	})
}
