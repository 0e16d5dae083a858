package sim

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/kafka/groups"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
)

// importedGroup has no members, and gets its offsets from the source.
const importedGroup = "imported"

var errForeignEnd = errors.New("the partition does not end at an offset of its source")

// importer makes the requests of strandline topics import. After any error, it continues at the target's end.
type importer struct {
	*topicClient
	copied map[*sourceLog]int64 // the end of the last span, if that was acknowledged
	done   map[*source]bool
}

func newImporter(c *topicClient) *importer {
	return &importer{topicClient: c, copied: map[*sourceLog]int64{}, done: map[*source]bool{}}
}

// turn does not look at the phase, so the slower importer's requests also arrive after the import has ended.
func (im *importer) turn() {
	for _, name := range topicNames {
		src := im.p.sim.check.sourceNow(name)
		if src == nil || im.done[src] {
			continue
		}
		err := im.advance(src)
		if errors.Is(err, topics.ErrImport) || errors.Is(err, errForeignEnd) {
			_ = im.repeatConclusion(src) // the next turn retries
		}
	}
}

// complete works until an import has ended.
func (im *importer) complete(src *source) error {
	err := im.repeatConclusion(src)
	for err == nil && !im.done[src] {
		err = im.advance(src)
	}
	return err
}

// advance takes the next step of an import.
func (im *importer) advance(src *source) error {
	left := slices.DeleteFunc(slices.Clone(src.logs), func(l *sourceLog) bool {
		end, known := im.copied[l]
		return known && end == l.end
	})
	dueToEnd := len(left) == 0 || time.Now().After(src.abandonAt)
	switch {
	case src.stopped.Load(), !src.finishes() && dueToEnd:
		return im.conclude(src, importwire.Abandoned)
	case len(left) > 0:
		log := left[im.rng.IntN(len(left))]
		if err := im.copySome(log); !errors.Is(err, topic.ErrImportStopped) {
			return err
		}
		im.p.sim.check.importStopped(log)
		return nil
	}
	err := im.commitOffsets(src)
	if err == nil {
		err = im.conclude(src, importwire.Finished)
	}
	for _, log := range src.logs {
		delete(im.copied, log) // another attempt sends its barriers again
	}
	return err
}

// copySome sends one or two spans on one connection.
func (im *importer) copySome(log *sourceLog) (err error) {
	from, known := im.copied[log]
	delete(im.copied, log)
	if !known {
		if from, err = im.targetEnd(log); err != nil {
			return err
		}
		if !log.canResumeAt(from) {
			return im.explainEnd(log, from)
		}
	}
	spans := []topic.Imported{log.span(from, 1+im.rng.IntN(3))}
	if im.rng.IntN(2) == 0 {
		spans = append(spans, log.span(spans[0].To, 1+im.rng.IntN(3)))
	}
	err = im.do("import", streamOf(log.part), func(ctx context.Context, t *topicServer) error { return t.importSpans(ctx, log, spans) })
	if err == nil {
		im.copied[log] = spans[len(spans)-1].To
	} else if errors.Is(err, topic.ErrImportOffset) {
		im.p.hit("import at another offset refused")
	}
	return err
}

// explainEnd sends a barrier to a partition that ends where no span does. Only a stopped import may.
func (im *importer) explainEnd(log *sourceLog, end int64) error {
	if !im.p.sim.check.endsAfterGap(log, end) {
		return errForeignEnd
	}
	barrier := []topic.Imported{{From: end, To: end}}
	err := im.do("import", streamOf(log.part), func(ctx context.Context, t *topicServer) error { return t.importSpans(ctx, log, barrier) })
	return cmp.Or(err, errForeignEnd)
}

func (im *importer) targetEnd(log *sourceLog) (int64, error) {
	return send(im.topicClient, "latest", streamOf(log.part), func(ctx context.Context, t *topicServer) (int64, error) {
		end, _, err := t.topics().ListOffset(ctx, log.part, topics.Latest)
		return end, err
	})
}

// importSpans continues after an error, as a connection does, and returns the first.
func (t *topicServer) importSpans(ctx context.Context, log *sourceLog, spans []topic.Imported) error {
	queued, errs := make([]topic.Pending, len(spans)), make([]error, len(spans))
	for i, span := range spans {
		queued[i], errs[i] = t.topics().Import(ctx, topics.Import{Topic: log.topic, Partition: log.part.Index, Source: log.id, Imported: span})
	}
	shard := t.stack.Broker.StreamLog(streamOf(log.part))
	for i, pending := range queued {
		if errs[i] == nil {
			_, errs[i] = pending.Wait(ctx)
		}
		if errs[i] == nil && t.p.alive() {
			t.p.sim.check.spanAcknowledged(log, receipt{offset: spans[i].To, from: t, log: shard})
		}
	}
	return cmp.Or(errs...)
}

func (im *importer) commitOffsets(src *source) error {
	c := groups.Commit{Generation: -1, ImportSources: map[string]string{src.topic: src.id}}
	for _, log := range src.logs {
		c.Offsets = append(c.Offsets, groups.PartitionOffset{Partition: log.part, CommittedOffset: groups.CommittedOffset{Offset: log.committed}})
	}
	checkResult := im.p.sim.check.beginImportedCommit(src)
	err := im.do("import offsets", importedGroup, func(ctx context.Context, t *topicServer) error {
		results, err := t.groups().CommitOffsets(ctx, importedGroup, c)
		return cmp.Or(err, cmp.Or(results...))
	})
	checkResult(err)
	return err
}

// conclude asks any writer for a final phase.
func (im *importer) conclude(src *source, phase importwire.Phase) error {
	state := importwire.State{Phase: phase, Source: src.id}.String()
	err := im.do("end import", src.topic, func(ctx context.Context, t *topicServer) error {
		return t.topics().AlterTopic(ctx, src.topic, map[string]*string{importwire.Config: &state}, false)
	})
	if err == nil {
		im.done[src] = true
		im.p.sim.check.importConcluded(src, phase)
	}
	return err
}

// repeatConclusion sets a final phase that the topic already has, which completes its journal entry.
func (im *importer) repeatConclusion(src *source) error {
	var phase importwire.Phase
	im.p.sim.check.update(func() { phase = src.phase })
	if phase == importwire.Copying {
		return nil
	}
	return im.conclude(src, phase)
}

// verify checks what a finished import has set besides the records.
func (im *importer) verify(src *source) error {
	for _, log := range src.logs {
		end, err := im.targetEnd(log)
		if err != nil {
			return err
		}
		committed, err := im.committedOffset(importedGroup, log.part)
		if err != nil {
			return err
		}
		im.p.sim.check.importKept(log, end, committed)
	}
	return nil
}
