//go:build unix

package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// finish ends the load and checks everything: before salvage and cleanup, and again after.
func (r *run) finish() {
	r.drain()
	if !r.strict && !r.sharedOnly {
		r.judgeRows()
		r.salvage()
	}
	r.cleanUp()
	slots, checks, proofs := r.scheduleLateSlots(), r.scheduleInterruptedChecks(), r.scheduleUnregisteredProofs()
	if slots || checks || proofs {
		r.cleanUp()
	}
	r.judgeAll()
	for _, m := range running(r.readers) {
		r.stop(m)
	}
	r.judgeLogs()
}

func (r *run) flush(w *member) {
	retry(r, w.name+" flushes", func(context.Context) ([]byte, error) {
		return r.fetch(patience, http.MethodPost, w.url()+"/v1/flush", nil)
	})
}

// drain publishes all rows, lets clients read them, and stops writers and auditors.
func (r *run) drain() {
	r.event("drain")
	r.stopLoad()
	r.clients.Wait()
	if r.topic != nil {
		r.topic.drain()
	}
	if r.bank != nil {
		r.bank.drain()
	}
	if r.transactors != nil {
		r.transactors.awaitCommits(0)
	}
	for _, w := range running(r.writers) {
		retry(r, w.name+" is ready", func(context.Context) ([]byte, error) {
			return r.fetch(patience, http.MethodGet, w.url()+"/readyz", nil)
		})
		r.flush(w)
	}
	if len(r.consumers) > 0 {
		r.removeConsumers()
	}
	for _, p := range r.producers { // publishes those removals, and revives deleted streams
		r.clients.Go(func() { p.append(2, true) })
	}
	r.clients.Wait()
	for _, f := range r.followers {
		r.resumes("a follower of "+f.stream+" reaches the end", func() (bool, error) { return f.saw(f.stream, r.ledger.tip(f.stream)), nil })
		f.stop()
	}
	for _, m := range running(slices.Concat(r.writers, r.auditors)) {
		r.stop(m)
	}
}

// salvage appends quarantined rows again. Each writer owns all shards once, so that it examines
// every directory on its disk.
func (r *run) salvage() {
	r.event("salvage")
	var all []segment.Shard
	for s := range segment.Shard(r.shards) {
		r.ledger.salvaging(s, pos(r.chain(s).NextSeq))
		all = append(all, s)
	}
	for _, w := range r.writers {
		w.shards = all
		r.start(w, "--steal")
		r.ok(r.cli("salvage --all --dir %s", w.disk()))
		r.stop(w)
	}
}

// cleanUp runs the auditor until only daily tasks remain. Its linger outlasts every grace and
// the lease of a killed auditor.
func (r *run) cleanUp() {
	r.event("clean up")
	r.until("the auditor's backlog drains", func() (bool, error) {
		if p := r.cli("auditor --once --linger 20s %s", r.flagsOf(r.auditors[0])); p.Code() != exitOK {
			return false, p.failure()
		}
		st, err := r.catalog.Status(r.ctx)
		for duty, m := range st.Markers {
			daily := duty == catalog.DutySweep || duty == catalog.DutyOrphan
			if m.Standing > 0 && (!daily || m.Oldest.Before(st.Now.Add(time.Hour))) {
				err = fmt.Errorf("%s has %d tasks, %d due; last error %q", duty, m.Standing, m.Due, m.LastError)
			}
		}
		return err == nil, err
	})
}

func (r *run) judgeAll() {
	r.event("check rows and bucket")
	r.judgeRows()
	r.judgeBucket()
	if r.topic != nil {
		r.topic.judge()
	}
	if r.bank != nil {
		r.bank.judge()
	}
	if r.mirrored || r.kafka {
		r.judgeMirror()
	}
	p := r.cli("fsck --settled --json")
	var got struct{ Verdict string }
	if json.Unmarshal([]byte(p.out.String()), &got) != nil || p.Code() != exitOK || got.Verdict != "clean" {
		r.complain("leak or damage: %v\n%.3000s", p.failure(), p.out)
	}
}
