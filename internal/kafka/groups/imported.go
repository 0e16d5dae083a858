package groups

import (
	"cmp"
	"context"

	"github.com/strandline/strandline/internal/kafka/topics"
)

// refuseImports refuses the offsets in topics that the caller may not import, or that are not being
// copied from their source. It reports whether any offset is left.
func (s *Session) refuseImports(ctx context.Context, c *Commit, t *offsetTargets, current map[string]topics.Definition) (left bool) {
	session, refusals := s.topics.For(s.caller), map[string]error{}
	for _, name := range t.names {
		refusals[name] = cmp.Or(session.AuthorizeImport(ctx, name), current[name].CheckImport(name, c.ImportSources[name]))
		if refusals[name] == nil && current[name].ID != t.topics[name].ID {
			refusals[name] = topics.ErrNoTopic
		}
	}
	for i, o := range c.Offsets {
		t.results[i] = cmp.Or(t.results[i], refusals[o.Topic])
		left = left || t.results[i] == nil
	}
	return left
}

// checkImported replaces the check of the member for an importer's commit. The turn is held, and the
// topics are read again, so the commit cannot follow one that an application made after the import.
func (s *Session) checkImported(ctx context.Context, g *loadedGroup, c *Commit, t *offsetTargets) error {
	current, err := s.liveTopics(ctx, t.names)
	if err != nil {
		return err
	}
	s.refuseImports(ctx, c, t, current)
	members, err := g.snapshot()
	if err != nil {
		return err
	}
	consumed, known := members.Subscriptions()
	for i, o := range c.Offsets {
		if t.results[i] == nil && (consumed[o.Topic] || !known) {
			t.results[i] = ErrGroupSubscribed
		}
	}
	return nil
}
