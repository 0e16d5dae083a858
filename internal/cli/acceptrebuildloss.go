package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/internal/recovery/rebuild"
)

// acceptRebuildAdvice is the next step for a finding that no operator has accepted.
const acceptRebuildAdvice = "put the missing objects back and rebuild again, or salvage what you can and run strandline accept-loss --rebuild"

func (a *recoverCommands) acceptRebuildLoss(ctx context.Context, t *tier, f lossFlags) error {
	findings, err := lostrows.Unaccepted(ctx, t.Catalog)
	if err != nil {
		return err
	}
	out := rebuildLossOutput{Losses: append([]lostrows.Finding{}, findings...), Accepted: len(findings) > 0 && f.yes && !f.dryRun}
	if out.Accepted {
		if err := rebuild.Accept(ctx, t.Catalog, t.Classes, findings); err != nil {
			return err
		}
	}
	if err := a.printText(out); err != nil {
		return err
	}
	if len(findings) == 0 || f.yes || f.dryRun {
		return nil
	}
	return usage("nothing was changed: pass --yes to permanently accept these losses")
}

type rebuildLossOutput struct {
	Losses   []lostrows.Finding `json:"losses"`
	Accepted bool               `json:"accepted"`
}

func (o rebuildLossOutput) Text() string {
	if len(o.Losses) == 0 {
		return "No rebuild has left a loss to accept. Nothing was changed.\n"
	}
	var b strings.Builder
	verb := "would accept"
	if o.Accepted {
		verb = "accepted"
	}
	for i := range o.Losses {
		fmt.Fprintf(&b, "%s %s\n", verb, &o.Losses[i])
	}
	if o.Accepted {
		b.WriteString("Auditors can now delete corrupt or restored objects with these rows. Reads still fail at each range that strandline fsck lists as lost, and name the position after it.\n")
	}
	return b.String()
}
