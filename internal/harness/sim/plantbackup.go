package sim

import (
	"bytes"
	"context"
	"io"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// backupPlants remove each step of a round, or move it after the others.
func backupPlants() []Plant {
	plant := func(name string, rule Rule, tune func(*Config), wrap func(*stepStore) objstore.Driver) Plant {
		return Plant{Name: "backup: " + name, Rules: []Rule{rule}, tune: tune, plant: wrapBackupRequests(wrap)}
	}
	random := func(cfg *Config) {
		*cfg = cfg.WithBackups()
		cfg.Trims, cfg.Events = 150, 0
	}
	return []Plant{
		plant("no witness", ruleBackupDeletes, interrupted(stepIdentity, lostJournalRecord), findsNoObject(stepIdentity)),
		plant("no listing of data", ruleBackupRows, interrupted(stepData, compactionDuringRounds), findsNoObject(stepData)),
		plant("data listed last", ruleBackupRows, interruptedWithTopics(stepData, cleaningDuringRound), comesLast(stepData, stepDataAgain)),
		plant("slots listed only after the records", ruleBackupRows, interrupted(stepSlots, compactionDuringRounds), comesLast(stepSlots, stepSlotsAgain)),
		plant("no heads", ruleBackupDeletes, interrupted(stepDataAgain, expiryDuringRounds), findsNoObject(stepHeads)),
		plant("no records", ruleBackupRows, interrupted(stepRecords, trimDuringRound), findsNoObject(stepRecords, stepUnchanged)),
		plant("no second listing of slots", ruleBackupRows, interrupted(stepRecords, trimDuringRound), findsNoChange(stepSlotsAgain, stepSlots)),
		plant("no second listing of slots, in random runs", ruleBackupRows, random, findsNoObject(stepSlotsAgain)),
		plant("no second listing of records", ruleBackupTopics, interruptedWithTopics(stepSlotsAgain, recreationDuringRound), findsNoChange(stepUnchanged, stepRecords)),
		plant("no second listing of data", ruleBackupAtomic, interruptedWithTopics(stepSlots, abortForgottenDuringRound), findsNoChange(stepDataAgain, stepData)),
		plant("manifest before the copies", ruleBackupRows, interrupted(stepData, trimDuringRound), func(d *stepStore) objstore.Driver { return skipsSlots{d} }),
		{Name: "backup: trusts a listing that omits objects", Rules: []Rule{ruleBackupRows}, tune: func(cfg *Config) {
			*cfg = cfg.WithBackups().WithOmittingStore()
		}, plant: wrapBackupRequests(func(d *stepStore) objstore.Driver { return d })},
		{Name: "backup: no time limit", Rules: []Rule{ruleBackupRows}, tune: interrupted(stepSlots, stalledRound), plant: func(cfg *Config) {
			cfg.Hooks.NoRoundLimit = true
		}},
	}
}

func wrapBackupRequests(wrap func(*stepStore) objstore.Driver) func(*Config) {
	return func(cfg *Config) {
		cfg.Hooks.Requests = func(name string, d objstore.Driver) objstore.Driver {
			if steps, ok := d.(*stepStore); ok && name[0] == 'b' {
				return findsNoOmitted{wrap(steps)}
			}
			return d
		}
	}
}

// findsNoOmitted keeps a round from making up for an injected bug with requests by name.
type findsNoOmitted struct{ objstore.Driver }

func inSearchForOmitted() bool { return calledFrom("snapshot.(*Source).FindOmitted") }

func (d findsNoOmitted) Head(ctx context.Context, key string) (objstore.Info, error) {
	if inSearchForOmitted() {
		return objstore.Info{}, &objstore.Error{Op: string(objstore.OpHead), Key: key, Kind: objstore.ErrNotFound, Err: errInjected}
	}
	return d.Driver.Head(ctx, key)
}

func (d findsNoOmitted) List(ctx context.Context, prefix, startAfter, token string, limit int) (objstore.Page, error) {
	if inSearchForOmitted() {
		return objstore.Page{}, nil
	}
	return d.Driver.List(ctx, prefix, startAfter, token, limit)
}

// findsNoObject shows some steps a bucket that has only its deployment ID object.
func findsNoObject(steps ...roundStep) func(*stepStore) objstore.Driver {
	return func(d *stepStore) objstore.Driver {
		return &staleStore{stepStore: d, applies: func() bool { return slices.ContainsFunc(steps, inRoundStep) }}
	}
}

// findsNoChange shows a step what an earlier one saw.
func findsNoChange(step, since roundStep) func(*stepStore) objstore.Driver {
	return func(d *stepStore) objstore.Driver {
		return &staleStore{stepStore: d, savedIn: since, applies: func() bool { return inRoundStep(step) }}
	}
}

// comesLast shows all other steps the bucket as it was in the first one.
func comesLast(steps ...roundStep) func(*stepStore) objstore.Driver {
	return func(d *stepStore) objstore.Driver {
		return &staleStore{stepStore: d, savedIn: stepIdentity, applies: func() bool {
			return inRoundStep("run") && !slices.ContainsFunc(steps, inRoundStep)
		}}
	}
}

// staleStore replaces the responses to some reads of the source with those of a saved copy.
type staleStore struct {
	*stepStore
	savedIn roundStep // each request of this step renews the copy
	applies func() bool
	infos   map[string]objstore.Info
	bodies  map[string][]byte
}

// usesCopy follows each real request.
func (d *staleStore) usesCopy(ctx context.Context) bool {
	if d.bucket.number == vaultNumber {
		return false
	}
	if inRoundStep(d.savedIn) {
		d.bodies, d.infos = d.bucket.Dump(), map[string]objstore.Info{}
		for key := range d.bodies {
			d.infos[key], _ = d.bucket.Head(ctx, key) // no fault reaches this bucket
		}
	}
	return d.applies()
}

func (d *staleStore) List(ctx context.Context, prefix, startAfter, token string, limit int) (objstore.Page, error) {
	page, err := d.stepStore.List(ctx, prefix, startAfter, token, limit)
	if !d.usesCopy(ctx) {
		return page, err
	}
	page = objstore.Page{}
	for _, key := range sortedKeys(d.infos) {
		if strings.HasPrefix(key, prefix) && key > startAfter {
			page.Objects = append(page.Objects, d.infos[key])
		}
	}
	return page, nil
}

func (d *staleStore) Get(ctx context.Context, key string, r objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	body, info, err := d.stepStore.Get(ctx, key, r, ifMatch)
	if !d.usesCopy(ctx) || r != objstore.Whole || key == segment.StampKey() {
		return body, info, err
	}
	saved, exists := d.bodies[key]
	if !exists {
		return nil, objstore.Info{}, &objstore.Error{Op: string(objstore.OpGet), Key: key, Kind: objstore.ErrNotFound, Err: errInjected}
	}
	return io.NopCloser(bytes.NewReader(saved)), d.infos[key], nil
}

// skipsSlots leaves the destination as a round would that wrote its manifest early, and then crashed.
type skipsSlots struct{ *stepStore }

func (d skipsSlots) Put(ctx context.Context, key string, body io.ReadSeeker, size int64, opts objstore.PutOptions) (objstore.Info, error) {
	if strings.HasPrefix(key, backup.DataPrefix+segment.SegPrefix) {
		return objstore.Info{Key: key, Size: size}, nil
	}
	return d.stepStore.Put(ctx, key, body, size, opts)
}
