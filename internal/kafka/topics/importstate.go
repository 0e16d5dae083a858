package topics

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// ErrImport refuses an importer's request because of the state of the topic or the deployment.
var ErrImport = errors.New("the import is refused")

func (r Definition) copying() bool { return r.Import.Phase == importwire.Copying }

// CheckImport returns ErrImport unless the topic is being copied from a source.
func (r Definition) CheckImport(name, source string) error {
	switch {
	case r.Import.Phase == "":
		return fmt.Errorf("%w: topic %q has no import; start one with strandline topics import", ErrImport, name)
	case r.Import.Source != source:
		return fmt.Errorf("%w: topic %q has the source %q, not %.100q; check --from, or delete the topic to start again", ErrImport, name, r.Import.Source, source)
	case !r.copying():
		return fmt.Errorf("%w: the import of topic %q is already %s; to import it again, delete the topic first", ErrImport, name, r.Import.Phase)
	}
	return nil
}

func (r Definition) checkWritable(name string) error {
	if !r.copying() {
		return nil
	}
	return fmt.Errorf("%w: %q accepts records after strandline topics import --finish; until then, produce to the source cluster", topic.ErrImporting, name)
}

// AuthorizeImport checks the right that every request of an importer needs on top of its usual ones.
func (s *Session) AuthorizeImport(ctx context.Context, name string) error {
	_, err := s.authorizeTopic(ctx, name, toAlterConfigs)
	return err
}

// takeImport moves importwire.Config out of an edit's changes. Resetting it has no effect, as for any
// config that a topic does not have.
func (s *Session) takeImport(ctx context.Context, e *topicEdit) (err error) {
	i := slices.IndexFunc(e.Changes, func(c ConfigChange) bool { return c.Name == importwire.Config && c.Op == SetConfig })
	if i < 0 {
		return nil
	}
	if err := s.AuthorizeImport(ctx, e.Name); err != nil {
		return err
	}
	if e.wantedImport, err = importwire.ParseState(e.Changes[i].Value); err != nil {
		return fmt.Errorf("%w: %w", ErrTopicConfig, err)
	}
	e.Changes = slices.Concat(e.Changes[:i], e.Changes[i+1:])
	return e.takeCheckpoint()
}

func (e *topicEdit) startsImport(rec Definition) bool {
	return e.wantedImport.Phase == importwire.Copying && rec.Import.Phase == ""
}

// applyImport changes the phase or the checkpoint of rec, if the edit asks for that.
func (e *topicEdit) applyImport(rec *Definition) error {
	if err := e.applyCheckpoint(rec); err != nil {
		return err
	}
	wanted := e.wantedImport
	repeated := wanted.Phase == rec.Import.Phase && wanted.Source == rec.Import.Source
	if wanted.Phase == "" || repeated {
		return nil
	}
	if e.startsImport(*rec) {
		if e.importObstacle != nil {
			return e.importObstacle
		}
		wanted.Started = time.Now().UTC().Truncate(time.Second)
		rec.Import, e.importChanged = wanted, true
		rec.addUnclaimed(0)
		return nil
	}
	if err := rec.CheckImport(e.Name, wanted.Source); err != nil {
		return err
	}
	rec.Import.Phase, rec.Unclaimed, e.importChanged = wanted.Phase, nil, true
	rec.ImportChecked = nil
	return nil
}

func (e *topicEdit) importEvent() string {
	step := string(e.wantedImport.Phase)
	if e.wantedImport.Phase == importwire.Copying {
		step = "started"
	}
	return fmt.Sprintf("import from %s %s", e.wantedImport.Source, step)
}

// findImportObstacles sets importObstacle for the edits that would start an import.
func (s *Service) findImportObstacles(ctx context.Context, page []*topicEdit, defined map[string]Definition) error {
	starting := slices.DeleteFunc(slices.Clone(page), func(e *topicEdit) bool { return !e.startsImport(defined[e.Name]) })
	if len(starting) == 0 {
		return nil
	}
	var partitions []Partition
	refusals := map[string]error{}
	for i, e := range starting {
		for index := range e.partitionCount(defined[e.Name]) {
			partitions = append(partitions, Partition{e.Name, index})
		}
		if len(partitions) < topic.Page && i < len(starting)-1 {
			continue
		}
		if err := s.refuseUsed(ctx, partitions, refusals); err != nil {
			return err
		}
		partitions = partitions[:0]
	}
	for _, e := range starting {
		e.importObstacle = refusals[e.Name]
	}
	return nil
}

func (e *topicEdit) partitionCount(rec Definition) int32 {
	if e.create != nil && checkPartitions(e.create.Partitions) == nil {
		return e.create.Partitions
	}
	return rec.Partitions
}

// refuseUsed adds a refusal for each topic with a partition that does not end at offset 0. It can miss
// the newest records, which claimPartitions finds later.
func (s *Service) refuseUsed(ctx context.Context, partitions []Partition, refusals map[string]error) error {
	prefix := s.broker.PrefixCache().Get()
	streams := make([]string, len(partitions))
	for i, p := range partitions {
		streams[i] = prefix.Stream(p.Topic, p.Index)
	}
	var mu sync.Mutex
	unused := map[string]bool{}
	finder := topic.Finder{Catalog: s.broker.Catalog(), Classes: s.broker.Parts().Classes, Prefix: prefix}
	err := finder.Ends(ctx, streams, func(stream string, end topic.End) {
		mu.Lock()
		defer mu.Unlock()
		unused[stream] = end.Next == 0
	})
	if err != nil {
		return fmt.Errorf("check that the topics to import are empty: %w", err)
	}
	for i, p := range partitions {
		if refusals[p.Topic] == nil && !unused[streams[i]] {
			refusals[p.Topic] = usedPartition(p, "delete the topic first, or leave it out")
		}
	}
	return nil
}

func usedPartition(p Partition, advice string) error {
	return fmt.Errorf("%w: partition %d of topic %q has or had other records, so its offsets would differ from the source's; %s", ErrImport, p.Index, p.Topic, advice)
}
