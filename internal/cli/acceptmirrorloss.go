package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/segment"
)

func (a *recoverCommands) acceptMirrorLoss(ctx context.Context, t *tier, f lossFlags) error {
	loss, err := mirror.FindLoss(ctx, t.Catalog, t.Classes)
	if err != nil {
		return err
	}
	found := len(loss.Spans)+len(loss.HeldKeys) > 0
	out := mirrorLossOutput{Unrecoverable: loss, Accepted: found && f.yes && !f.dryRun}
	if out.Accepted {
		if err := loss.Accept(ctx, t.Catalog); err != nil {
			return err
		}
	}
	if err := a.printText(out); err != nil || !found || f.yes || f.dryRun {
		return err
	}
	return usage("nothing was changed: pass --yes to permanently delete those rows")
}

type mirrorLossOutput struct {
	*mirror.Unrecoverable
	Accepted bool `json:"accepted"`
}

func (o mirrorLossOutput) Text() string {
	var b strings.Builder
	verb := "would be "
	if o.Accepted {
		verb = ""
	}
	for _, s := range o.Spans {
		fmt.Fprintf(&b, "shard %d, rows %s to %s: %s %sdeleted, %s before them kept\n  %s\n", s.Shard,
			segment.Pos{Epoch: s.Epoch, Seq: s.First}, segment.Pos{Epoch: s.Epoch, Seq: s.Last}, countOf(s.Rows, "row"), verb, countOf(s.Kept, "mirrored row"), s.Why)
	}
	if len(o.HeldKeys) > 0 {
		fmt.Fprintf(&b, "%s of rows that a rebuild could not publish %sreleased for deletion\n", countOf(len(o.HeldKeys), "mirror key"), verb)
	}
	switch {
	case b.Len() == 0:
		return "No mirrored rows are damaged. Nothing was changed.\n"
	case o.Accepted && len(o.Spans) > 0:
		b.WriteString("The takeover can now finish: restart a static writer, or repeat the reshard. New rows will reuse these positions.\n")
	}
	return b.String()
}
