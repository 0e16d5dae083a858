package topics

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// editPage is how many topics one transaction creates or configures.
const editPage = 500

// NewTopic describes a topic to create.
type NewTopic struct {
	Name       string
	Partitions int32 // -1 is the default
	Factor     int   // of replication; 0 or less is the default
	Configs    map[string]string
	DryRun     bool
}

// Alteration changes a topic's configs.
type Alteration struct {
	Name    string
	Changes []ConfigChange
	Replace bool // reset all other configs, except for an enabled deletion protection
	DryRun  bool
}

// Result is a topic after a change, or why the change failed.
type Result struct {
	Err error
	// Hidden means that the caller has created the topic, but may not see its configs and counts.
	Hidden bool

	name, streams string
	rec           Definition
	rules         catalog.PrefixRules // only the one that applies, and that of the topic prefix
}

// Topic describes the topic. That takes a few kilobytes, so it is done on demand.
func (r Result) Topic() Topic { return r.rec.describe(r.name, r.streams, r.rules) }

// topicEdit is one topic's part of a transaction.
type topicEdit struct {
	Alteration
	create  *NewTopic // nil if the topic must exist
	id      string    // of the new topic
	streams string
	result  *Result
	changed []string  // the configs that any attempt gave another value
	values  overrides // after the last attempt

	wantedImport   importwire.State // zero leaves it unchanged
	importObstacle error            // why an import cannot start
	importChanged  bool             // by any attempt

	checkpoint importwire.Checkpoint // zero leaves it unchanged
}

// CreateTopic creates a topic, which every writer can use at once. Rows that were appended to its
// streams before become its first records.
func (s *Session) CreateTopic(ctx context.Context, t NewTopic) (Topic, error) {
	r := s.CreateTopics(ctx, []NewTopic{t})[0]
	return r.Topic(), r.Err
}

// CreateTopics is CreateTopic for distinct names, with one journal entry.
func (s *Session) CreateTopics(ctx context.Context, all []NewTopic) []Result {
	edits := make([]topicEdit, len(all))
	for i, t := range all {
		if t.Partitions == -1 {
			t.Partitions = cmp.Or(s.options().Partitions, 1)
		}
		edits[i] = topicEdit{Alteration: Alteration{Name: t.Name, DryRun: t.DryRun}, create: &t, id: s.broker.Options().NewID()}
		for _, name := range slices.Sorted(maps.Keys(t.Configs)) {
			edits[i].Changes = append(edits[i].Changes, ConfigChange{Name: name, Value: t.Configs[name]})
		}
	}
	results := s.editTopics(ctx, edits)
	for i := range results {
		results[i].Hidden = s.caller.IsPrincipal() && !s.may(toDescribeConfigs, all[i].Name)
	}
	return results
}

// AlterTopic sets configs. A nil value restores the default.
func (s *Session) AlterTopic(ctx context.Context, name string, configs map[string]*string, dryRun bool) error {
	a := Alteration{Name: name, DryRun: dryRun}
	for _, config := range slices.Sorted(maps.Keys(configs)) {
		c := ConfigChange{Name: config, Op: ResetConfig}
		if value := configs[config]; value != nil {
			c.Op, c.Value = SetConfig, *value
		}
		a.Changes = append(a.Changes, c)
	}
	return s.AlterTopics(ctx, a)[0].Err
}

// AlterTopics changes the configs of distinct topics, with one journal entry.
func (s *Session) AlterTopics(ctx context.Context, all ...Alteration) []Result {
	edits := make([]topicEdit, len(all))
	for i := range all {
		edits[i].Alteration = all[i]
	}
	return s.editTopics(ctx, edits)
}

func (s *Session) editTopics(ctx context.Context, edits []topicEdit) []Result {
	results := make([]Result, len(edits))
	var allowed []*topicEdit
	for i := range edits {
		e := &edits[i]
		prefix, err := s.authorizeTopic(ctx, e.Name, e.need())
		if err == nil || errors.Is(err, ErrTopicName) { // as in Kafka, these come before the name
			err = cmp.Or(checkOperations(e.Changes), err, s.caller.CheckChange())
		}
		if err == nil {
			err = s.takeImport(ctx, e)
		}
		if e.streams, e.result, results[i].Err = prefix.Streams(e.Name), &results[i], err; err == nil {
			allowed = append(allowed, e)
		}
	}
	recording := s.caller.Recording()
	journalErr := journal.BatchResumable(ctx, func(ctx context.Context) error {
		for page := range slices.Chunk(allowed, editPage) {
			err := s.storeEdits(ctx, page)
			for _, e := range page {
				e.result.Err = cmp.Or(e.result.Err, err)
			}
		}
		recording.Committed(ctx, editOutcomes(allowed)...)
		return nil
	})
	for _, e := range allowed {
		if e.attempted() {
			e.result.Err = cmp.Or(e.result.Err, journalErr)
		} else if !e.DryRun && errors.Is(e.result.Err, ErrTopicExists) { // after a failed attempt, a client takes this for success
			e.result.Err = cmp.Or(journalErr, e.result.Err)
		}
	}
	recording.Finish(ctx, editOutcomes(allowed)...)
	return results
}

// attempted reports whether the edit was part of a transaction.
func (e *topicEdit) attempted() bool { return !e.DryRun && e.result.rec.exists() }

func editOutcomes(edits []*topicEdit) (outcomes []broker.Outcome) {
	for _, e := range edits {
		if !e.attempted() {
			continue
		}
		if e.create != nil || len(e.changed) > 0 { // MirrorMaker repeats every topic's configs periodically
			kind, detail := e.event()
			outcomes = append(outcomes, broker.Outcome{Kind: kind, Subject: e.Name, Detail: detail, Err: e.result.Err})
		}
		if e.importChanged {
			outcomes = append(outcomes, broker.Outcome{Kind: "topic-change", Subject: e.Name, Detail: e.importEvent(), Err: e.result.Err})
		}
	}
	return outcomes
}

// need lets the tokens of producers create topics, but not decide when records are deleted.
func (e *topicEdit) need() broker.Need {
	if e.create == nil {
		return toAlterConfigs
	}
	o := overrides{}
	for _, c := range e.Changes {
		o.change(c) // an invalid one is reported later
	}
	_, setsProtection := o[protectionConfig]
	if o.age() != 0 || o.sizeLimit() >= 0 || o.compacts() || setsProtection {
		return toCreateWithRetention
	}
	return toCreate
}

func (e *topicEdit) names() (names []string) {
	for _, c := range e.Changes {
		if _, known := specOf(c.Name); known {
			names = append(names, c.Name)
		}
	}
	slices.Sort(names)
	return names
}

func (e *topicEdit) event() (kind, detail string) {
	switch {
	case e.create != nil:
		return "topic-create", "created with " + printable.Count(int(e.create.Partitions), "partition")
	case e.Replace:
		return "topic-change", fmt.Sprintf("all configs replaced with %v", e.names()) + e.values.describeDeletion(e.changed)
	}
	return "topic-change", fmt.Sprintf("configs %v changed", slices.Compact(slices.Sorted(slices.Values(e.changed)))) + e.values.describeDeletion(e.changed)
}

// describeDeletion lists, for an event, the new values of the changed configs that control deletion.
func (o overrides) describeDeletion(changed []string) (text string) {
	for _, name := range []string{cleanupConfig, protectionConfig, retentionBytesConfig, retentionConfig} {
		if !slices.Contains(changed, name) {
			continue
		}
		value, set := o[name]
		if !set {
			value = "(default)"
		}
		text += ", " + name + "=" + value
	}
	return text
}

// apply changes rec, and returns the change of its retention rule, if any.
func (e *topicEdit) apply(rec *Definition, rules catalog.PrefixRules) (rule *streamops.RuleChange, _ error) {
	var refusal error
	var was Definition // no default has applied to a new topic yet
	switch {
	case e.create == nil:
		was, refusal = *rec, rec.checkLive(e.Name)
	case rec.Deleting:
		return nil, fmt.Errorf("%w: %q; create it again once strandline topics list no longer shows it", ErrTopicDeleting, e.Name)
	case rec.exists():
		return nil, fmt.Errorf("%w: %q", ErrTopicExists, e.Name)
	case reserved(e.Name):
		return nil, reservedName(e.Name)
	default:
		factor := max(e.create.Factor, 1)
		rec.ID, rec.Partitions, rec.Factors = e.id, e.create.Partitions, Factors{int16(factor)}.shortest()
		refusal = cmp.Or(checkPartitions(rec.Partitions), checkFactor(factor))
	}
	o := was.overrides(rules.Rule(e.streams).RowAge())
	before, ageBefore := maps.Clone(o), was.effective(o).age()
	if e.Replace {
		o = o.keptOnReplace()
	}
	if err := cmp.Or(o.apply(e.Changes), rec.effective(o).checkLags(was.effective(before)), refusal); err != nil {
		return nil, err
	}
	rec.setOverrides(o)
	if err := rec.checkPartitionRules(e.Name, e.streams, rules); err != nil {
		return nil, err
	}
	if err := e.applyImport(rec); err != nil {
		return nil, err
	}
	e.values = maps.Clone(o)
	e.changed = slices.Concat(e.changed, o.notIn(before), before.notIn(o))
	// An unchanged rule is written too, because its journal entry may have failed the last time.
	age := rec.Configs.age()
	requested := rec.Configs.keepsAll() || slices.Contains(e.names(), retentionConfig)
	repeated := requested && age != 0
	if repeated || age != ageBefore {
		rule = &streamops.RuleChange{Prefix: e.streams, Age: age, Remove: age == 0}
	}
	return rule, nil
}

// tryEdits sets each edit's result, and commits those that are valid.
func (s *Service) tryEdits(ctx context.Context, page []*topicEdit) error {
	var all, names []string
	for _, e := range page {
		all = append(all, e.Name)
		if *e.result = (Result{}); !e.DryRun {
			names = append(names, e.Name)
		}
	}
	defined, err := s.DefinitionsOf(ctx, all)
	if err == nil {
		err = s.resumeJournal(ctx, names...)
	}
	if err == nil {
		err = s.findImportObstacles(ctx, page, defined)
	}
	if err != nil {
		return err
	}
	tx := editTransaction{Service: s, names: map[string]bool{}}
	if tx.rules, err = s.broker.Parts().Streams.EditRules(ctx); err != nil {
		return err
	}
	for _, e := range page {
		*e.result = tx.add(ctx, e, defined[e.Name])
	}
	if len(tx.changes) == 0 {
		return nil
	}
	announcement := tx.count.announce(s)
	if tx.inherited != nil {
		if err := tx.requireDefaults(ctx, *tx.inherited, &announcement); err != nil {
			return err
		}
	}
	defer s.close(func(p Partition, _ *partition) bool { return tx.names[p.Topic] })
	return tx.commit(ctx, announcement)
}

func (tx *editTransaction) commit(ctx context.Context, announcement catalog.StateChange) error {
	if tx.compacts {
		tx.changes = append(tx.changes, catalog.StateChange{Key: witness.CompactedKey, Value: []byte(rand.Text()), Expect: catalog.AnyVersion})
	}
	_, err := tx.broker.State().UpdateState(ctx, append(append(tx.changes, announcement), tx.rules.Changes()...)...)
	return err
}

func (s *Service) storeEdits(ctx context.Context, page []*topicEdit) error {
	attempt := s.tryEdits
	return statetable.Retry(ctx, func() error {
		err := attempt(ctx, page)
		attempt = s.retryEdits
		return err
	})
}

// retryEdits follows a conflict. All creations conflict with each other, so their retries take turns.
func (s *Service) retryEdits(ctx context.Context, page []*topicEdit) error {
	if s.retrying.Acquire(ctx, 1) != nil {
		return context.Cause(ctx)
	}
	defer s.retrying.Release(1)
	wakeup.Yield(ctx)
	return s.tryEdits(ctx, page)
}

// editTransaction collects the changes of one page.
type editTransaction struct {
	*Service
	rules     *streamops.RuleEdit
	count     partitionCount
	changes   []catalog.StateChange
	names     map[string]bool
	compacts  bool            // a topic becomes compacted or starts an import, which restricts native appends
	inherited *topic.Defaults // set if a topic starts to inherit its policy
}

func (tx *editTransaction) add(ctx context.Context, e *topicEdit, rec Definition) Result {
	before, compacted, undo := rec.Partitions, rec.Configs.compacts(), func() {}
	inherited, startsImport := rec.inheritsPolicy(), e.startsImport(rec)
	rule, err := e.apply(&rec, tx.rules.Rules)
	added := int(rec.Partitions - before)
	if err == nil && added > 0 {
		err = tx.count.check(ctx, tx.Service, e.Name, added)
	}
	if err == nil && rule != nil {
		undo, err = tx.rules.Apply(*rule)
	}
	if err != nil {
		return Result{Err: err}
	}
	matched, age := tx.rules.Rules.Match(e.streams)
	if e.DryRun {
		undo()
		if startsImport {
			tx.count.planned += added
		}
	} else {
		tx.changes, tx.names[e.Name] = append(tx.changes, rec.changes(e.Name, rec.version)...), true
		tx.count.added += added
		tx.compacts = tx.compacts || startsImport || !compacted && rec.Configs.compacts()
		if !inherited && rec.inheritsPolicy() {
			tx.inherited = &rec.defaults
		}
	}
	rules, prefix := catalog.PrefixRules{matched: age}, prefixOf(e.Name, e.streams)
	if age, ok := tx.rules.Rules[prefix]; ok {
		rules[prefix] = age
	}
	return Result{name: e.Name, streams: e.streams, rec: rec, rules: rules}
}
