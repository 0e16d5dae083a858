package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/bucketindex"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/lostrows"
)

// fsckWithoutCatalog runs the check of backup verify.
func (a *diagnoseCommands) fsckWithoutCatalog(ctx context.Context, b *backendFlags, deep bool) error {
	if b.source.backup == "" {
		return a.verifyBuckets(ctx, b, deep)
	}
	choice, err := a.snapshotChoice(&snapshotFlags{at: b.source.at})
	if err != nil {
		return err
	}
	return a.withBackup(ctx, b.source.backup, node.ModeIndex, func(d *backup.Destination) error {
		return a.verifySnapshot(ctx, d, choice, deep)
	})
}

func (a *diagnoseCommands) verifyBuckets(ctx context.Context, b *backendFlags, deep bool) (err error) {
	defer a.limitBatchMemory()()
	n, err := node.OpenWithoutCatalog(ctx, b.bucketsOnly(), node.ModeIndex)
	if err != nil {
		return err
	}
	defer func() { err = firstOf(err, n.Close()) }()
	v, err := bucketindex.Verify(ctx, n.Classes, backup.VerifyOptions{Work: a.backupWork(), Deep: deep})
	if err != nil {
		return fmt.Errorf("fsck could not finish, no verdict: %w", err)
	}
	v.Verified = v.Verified && len(v.Unaccepted) == 0
	if err := a.printText(bucketVerificationOutput{v, verificationVerdict(v.Verified)}); err != nil || v.Verified {
		return err
	}
	return &exitError{code: exitDamage, err: errors.New("the bucket is damaged, or its completeness cannot be verified; run fsck with the catalog, and see docs/recovery.md")}
}

type bucketVerificationOutput struct {
	*bucketindex.Verification
	Verdict check.Verdict `json:"verdict"`
}

func (o bucketVerificationOutput) Text() string {
	var b strings.Builder
	fmt.Fprintf(&b, "Checked the bucket as of %s: %s in %s.\n", o.AsOf.Format(snapshotTimeLayout), countOf(o.Rows, "row"), countOf(o.Streams, "stream"))
	writeSnapshotFindings(&b, *o.Report)
	writeLabelled(&b, "Not accepted", o.Unaccepted, (*lostrows.Finding).String)
	if o.Verified && o.Deep {
		b.WriteString("The bucket is complete, and every object is intact.\n")
	} else if o.Verified {
		b.WriteString("The bucket is complete. To check every byte, add --deep.\n")
	}
	return b.String()
}
