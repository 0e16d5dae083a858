package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// ProtectedPrefixes returns the protected prefixes that can apply to the caller's streams.
func (s *Session) ProtectedPrefixes(ctx context.Context) ([]string, error) {
	r, err := s.Rights(access.View)
	if err != nil {
		return nil, err
	}
	prefixes, err := s.streams.ProtectedPrefixes(ctx)
	return slices.DeleteFunc(prefixes, func(prefix string) bool { return len(r.Streams.Within(prefix)) == 0 }), err
}

// SetProtection turns the deletion protection of a prefix on or off. The caller needs all its streams.
func (s *Session) SetProtection(ctx context.Context, prefix string, on bool) error {
	if err := cmp.Or(s.AuthorizeStream(access.Admin, prefix), s.CheckChange()); err != nil {
		return err
	}
	if on {
		if err := s.checkNoExposedTopic(ctx, prefix); err != nil {
			return err
		}
	}
	e, change := event{eventRule, prefix, "deletion protection turned on"}, s.streams.Protect
	if !on {
		e.detail, change = "deletion protection turned off", s.streams.Unprotect
	}
	return s.RecordChange(ctx, e.outcome(nil), func(ctx context.Context) error { return change(ctx, prefix) })
}

// checkNoExposedTopic refuses a prefix that is the name of an unprotected topic. Its streams have
// other names, so the topic would only seem to be protected.
func (s *Session) checkNoExposedTopic(ctx context.Context, prefix string) error {
	name, first, err := s.topicMissedBy(ctx, prefix)
	if err != nil {
		return err
	}
	if name == "" {
		return nil
	}
	err = streamops.CheckStreamUnprotected(ctx, s.State(), first)
	if errors.Is(err, streamops.ErrProtected) {
		return nil
	}
	return cmp.Or(err, fmt.Errorf("%w: %q is a Kafka topic, which this prefix would not protect; nothing was changed: run strandline topics alter %[2]s --set deletion.protection=true, and then repeat this if you also have streams with the prefix",
		ErrInvalid, name))
}
