package bucketmove

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	// shortPass is the duration of a pass that makes an acceptable pause.
	shortPass = 10 * time.Second
	// passInterval separates the passes while the command waits for the operator.
	passInterval = 10 * time.Second
	stopPoll     = 500 * time.Millisecond
	// startAllowance lets a process that opened the bucket just before it was closed appear in the catalog.
	startAllowance = 2 * time.Second
	// maxLastPasses bounds the passes over a closed bucket that changes although no process is known to run.
	maxLastPasses = 5
)

// Live moves the first standard bucket to the empty store at target. It copies while the deployment
// runs, and finishes once all writers and auditors have stopped. Calling it again resumes.
// c.Check, which must be set, is applied to the target.
func Live(ctx context.Context, c node.Config, target string, o Options) (result Result, err error) {
	if !node.IsRemoteStore(target) && !strings.HasPrefix(target, "file://") {
		return result, node.Usagef("--to %q: use an s3://, minio://, azblob://, gs:// or file:// URL", objstore.Shown(target))
	}
	err = withSource(ctx, c, func(m *move) error {
		mode := node.ModeWrite
		if m.from.stage == "" {
			mode, m.Options = node.ModeCreate, o
			m.notify("Checking the deployment and the new bucket.")
			if err := checkDeployment(ctx, c); err != nil {
				return err
			}
			if err := refuseInsideBackup(ctx, target); err != nil {
				return err
			}
		}
		to, err := openTarget(ctx, c, target, mode)
		if err != nil {
			return m.explain(err)
		}
		result, err = m.run(ctx, to, o)
		return errors.Join(err, to.Close())
	})
	return result, err
}

// Cancel reopens a bucket that an unfinished live move has closed, and returns its name. It does not need the new bucket.
func Cancel(ctx context.Context, c node.Config) (name string, err error) {
	err = withSource(ctx, c, func(m *move) error {
		name = m.from.Name()
		return m.cancel(ctx)
	})
	return name, err
}

// move is one run of a live move.
type move struct {
	Options
	catalog     catalog.Catalog
	from, to    *bucket
	lastMessage string
}

func newMove(ctx context.Context, cat catalog.Catalog, source *objstore.Store) (*move, error) {
	settings, err := cat.Settings(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the catalog's deployment ID: %w; check --catalog", err)
	}
	from, err := readBucket(ctx, source)
	switch {
	case err != nil:
		return nil, err
	case from.stamp.Deployment != settings.Deployment:
		return nil, fmt.Errorf("%w: %s is not a bucket of deployment %s; check --store and --catalog", check.ErrNotMine, from.Name(), settings.Deployment)
	case from.stage == stageReceiving:
		return nil, fmt.Errorf("%w: %s is an incomplete copy; pass %s as --store until the move has finished", check.ErrNotMine, from.Name(), from.peer)
	}
	return &move{catalog: cat, from: from}, nil
}

func (m *move) cancel(ctx context.Context) error {
	if m.from.stage == stageMoved {
		return fmt.Errorf("%w: it is too late to cancel, because the deployment has moved to %s; if that bucket does not open, run migrate-bucket --live again", check.ErrNotMine, m.from.peer)
	}
	if m.from.stage == "" {
		return nil
	}
	return m.from.setMark(ctx, mark{})
}

func (m *move) run(ctx context.Context, target *objstore.Store, o Options) (_ Result, err error) {
	m.Options = o
	m.to, err = readBucket(ctx, target)
	if err != nil {
		return Result{}, m.explain(err)
	}
	passes := newPasses(m.from, m.to, o)
	if m.isFinished() {
		return passes.result, nil
	}
	if err := m.checkTarget(ctx); err != nil {
		return Result{}, m.explain(err)
	}
	m.to.stamp = m.from.stamp
	if m.from.stage != stageMoved {
		err = m.transfer(ctx, passes)
	}
	if err == nil {
		err = m.activate(ctx)
	}
	return passes.result, m.explain(err)
}

func (m *move) isFinished() bool {
	usable := m.to.stamp.Class == segment.ClassStandard && m.to.stamp.Deployment == m.from.stamp.Deployment
	return usable && m.from.stage == stageMoved && m.from.peer == m.to.Name()
}

// checkTarget accepts an empty bucket, or the copy that an earlier run began.
func (m *move) checkTarget(ctx context.Context) error {
	begun := m.to.stage == stageReceiving && m.to.stamp.Deployment == m.from.stamp.Deployment
	paired := begun && m.to.move == m.from.move
	switch {
	case m.from.stage != "" && !paired:
		return fmt.Errorf("%w: %s does not hold this move's copy; check --to", check.ErrNotMine, m.to.Name())
	case begun:
		return nil
	case m.to.etag != "":
		return notEmpty(m.to.Store, segment.StampKey())
	}
	return requireEmpty(ctx, m.to.Store)
}

// transfer makes the copy complete, and then commits the move in the old bucket.
func (m *move) transfer(ctx context.Context, p *passes) error {
	id, run := cmp.Or(m.to.move, newID()), newID()
	if err := m.to.setMark(ctx, mark{stageReceiving, m.from.Name(), id, run}); err != nil {
		return err
	}
	if err := p.abortUploads(ctx); err != nil {
		return err
	}
	if m.from.stage == "" {
		if err := m.copyUntilStopped(ctx, p); err != nil {
			return err
		}
	}
	// On a resumed move, this also prevents an earlier run from committing.
	if err := m.from.setMark(ctx, mark{stageClosed, m.to.Name(), id, run}); err != nil {
		return err
	}
	m.notify("The old bucket is closed. Copying the last changes.")
	if err := m.copyLastChanges(ctx, p); err != nil {
		return err
	}
	// A stale catalog would not have shown the running processes.
	if err := witness.New(m.catalog, asStandard(m.to.Store)).Check(ctx); err != nil {
		return err
	}
	if err := checkComplete(ctx, m.catalog, m.from.Store, m.to.Store, m.Concurrency); err != nil {
		return err
	}
	return m.from.setMark(ctx, mark{stageMoved, m.to.Name(), id, run})
}

func (m *move) copyUntilStopped(ctx context.Context, p *passes) error {
	m.notify("Copying to %s. The deployment can keep running.", m.to.Name())
	var previous time.Duration
	for ready := false; ; {
		began := time.Now()
		if _, err := p.run(ctx); err != nil {
			return err
		}
		took := time.Since(began)
		noLongerShrinking := previous > 0 && took >= previous
		previous = took
		if !ready && (took <= shortPass || noLongerShrinking) {
			ready = true
			m.notify("Ready to switch: the last pass took %s. Stop every process of the deployment, and leave this command running.", took.Round(time.Millisecond))
		}
		if !ready {
			continue
		}
		if stopped, err := m.awaitStop(ctx, passInterval); stopped || err != nil {
			return err
		}
	}
}

// copyLastChanges returns once a pass has found no difference, and no process ran before or after it.
func (m *move) copyLastChanges(ctx context.Context, p *passes) error {
	registered := time.Now().Add(startAllowance)
	if _, err := p.run(ctx); err != nil {
		return err
	}
	if err := wakeup.Sleep(ctx, max(time.Until(registered), 0)); err != nil {
		return err
	}
	for unexplained := 0; unexplained < maxLastPasses; {
		stopped, err := m.awaitStop(ctx, passInterval)
		if err != nil {
			return err
		}
		differences, err := p.run(ctx)
		if err != nil {
			return err
		}
		running, err := m.findRunning(ctx)
		if err != nil {
			return err
		}
		if !stopped || running != "" {
			continue
		}
		if differences == 0 {
			return nil
		}
		unexplained++
	}
	return fmt.Errorf("%w: the buckets still differ after %d passes; stop whatever writes to them", localtier.ErrHeld, maxLastPasses)
}

// activate makes the new bucket usable. First it stops the processes that still have the old one open, such as readers.
func (m *move) activate(ctx context.Context) error {
	current, err := witness.Read(ctx, asStandard(m.to.Store))
	if err != nil {
		return err
	}
	if _, err := witness.Revoke(ctx, asStandard(m.from.Store), max(current.Generation, m.from.stamp.Generation)+1); err != nil {
		return err
	}
	return m.to.setMark(ctx, mark{})
}

// explain adds the state of the move and the next step to an error.
func (m *move) explain(err error) error {
	switch {
	case err == nil, errors.Is(err, errSuperseded):
		return err
	case m.from.stage == stageClosed:
		return fmt.Errorf("%w; the old bucket is closed: run the command again with the same --to (%s), or reopen it with migrate-bucket --cancel", err, m.from.peer)
	case m.from.stage == stageMoved:
		return fmt.Errorf("%w; the deployment has moved: run the command again with the same --to (%s) to finish", err, m.from.peer)
	}
	return fmt.Errorf("%w; the deployment has not moved: fix the cause and run the command again", err)
}

// notify drops a repeated message.
func (m *move) notify(format string, args ...any) {
	message := fmt.Sprintf(format, args...)
	if m.Notify != nil && message != m.lastMessage {
		m.Notify(message)
	}
	m.lastMessage = message
}
