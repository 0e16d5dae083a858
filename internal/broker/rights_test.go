package broker

import (
	"errors"
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/internal/streams/namespace"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

func firstErr(rows iter.Seq2[Row, error]) error {
	for _, err := range rows {
		return err
	}
	return nil
}

func readErr(_ Origin, rows iter.Seq2[Row, error]) error { return firstErr(rows) }

// The broker has no parts, so an operation that looks anything up before its check panics.
func TestEveryOperationDeclaresItsKind(t *testing.T) {
	t.Parallel()
	const other = "other"
	ctx, id, ref, rule := t.Context(), streamops.CursorID{Stream: other, Name: "c"}, ShardRef{}, streamops.RuleChange{Prefix: "team"}
	prefixID := streamops.PrefixCursorID{Prefix: other, Name: "c"}
	operations := map[string]struct {
		kind  Kind
		scope string
		call  func(*Session) error
	}{
		"Append": {NamesStreams, access.Append, func(s *Session) error { return sitetest.ErrOf(s.Append(ctx, Append{Stream: other})) }},
		"AppendMany": {NamesStreams, access.Append, func(s *Session) error {
			results, err := s.AppendMany(ctx, []Append{{Stream: other}})
			if err != nil {
				return err
			}
			return results[0].Err
		}},
		"AppendWide": {NamesStreams, access.Append, func(s *Session) error {
			results, err := s.AppendWide(ctx, []Append{{Stream: other}})
			if err != nil {
				return err
			}
			return results[0].Err
		}},
		"Confirm":      {NamesStreams, access.Append, func(s *Session) error { return sitetest.ErrOf(s.Confirm(ctx, other, segment.Token{}, "")) }},
		"Read":         {NamesStreams, access.View, func(s *Session) error { return readErr(s.Read(ctx, other, Range{})) }},
		"Follow":       {NamesStreams, access.View, func(s *Session) error { return s.Follow(ctx, other, Range{}, nil) }},
		"FollowRows":   {NamesStreams, access.View, func(s *Session) error { return firstErr(s.FollowRows(ctx, other, Range{}, nil)) }},
		"TrimOwned":    {NamesStreams, access.Admin, func(s *Session) error { return s.TrimOwned(ctx, map[string]segment.Pos{other: {}})[other] }},
		"Trim":         {NamesStreams, access.Admin, func(s *Session) error { return sitetest.ErrOf(s.Trim(ctx, other, Position{}, DeleteOptions{})) }},
		"TrimBefore":   {NamesStreams, access.Admin, func(s *Session) error { return sitetest.ErrOf(s.TrimBefore(ctx, other, time.Now(), DeleteOptions{})) }},
		"Delete":       {NamesStreams, access.Admin, func(s *Session) error { return sitetest.ErrOf(s.Delete(ctx, other, DeleteOptions{})) }},
		"PullCursor":   {NamesStreams, access.Read, func(s *Session) error { return firstErr(s.PullCursor(ctx, id, Range{}, 0)) }},
		"AckCursor":    {NamesStreams, access.Read, func(s *Session) error { return sitetest.ErrOf(s.AckCursor(ctx, id, Position{})) }},
		"ResetCursor":  {NamesStreams, access.Admin, func(s *Session) error { return sitetest.ErrOf(s.ResetCursor(ctx, id, Position{})) }},
		"RemoveCursor": {NamesStreams, access.Admin, func(s *Session) error { return s.RemoveCursor(ctx, id) }},
		"PreviewRule":  {NamesStreams, access.Admin, func(s *Session) error { return sitetest.ErrOf(s.PreviewRule(ctx, rule)) }},
		"Purges":       {NamesStreams, access.Read, func(s *Session) error { return sitetest.ErrOf(s.Purges(ctx, []string{other})) }},
		"ChangeRule":   {NamesStreams, access.Admin, func(s *Session) error { return s.ChangeRule(ctx, rule) }},

		"RuleLengthening": {NamesStreams, access.Admin, func(s *Session) error { return sitetest.ErrOf(s.RuleLengthening(ctx, rule)) }},

		"PullPrefix":         {NamesStreams, access.Read, func(s *Session) error { return sitetest.ErrOf(s.PullPrefix(ctx, prefixID, PrefixPull{})) }},
		"AckPrefix":          {NamesStreams, access.Read, func(s *Session) error { return s.AckPrefix(ctx, prefixID, "m", "") }},
		"HeartbeatPrefix":    {NamesStreams, access.Read, func(s *Session) error { return s.HeartbeatPrefix(ctx, prefixID, "m") }},
		"LeavePrefix":        {NamesStreams, access.Read, func(s *Session) error { return s.LeavePrefix(ctx, prefixID, "m") }},
		"ResetPrefixCursor":  {NamesStreams, access.Admin, func(s *Session) error { return s.ResetPrefixCursor(ctx, prefixID, true) }},
		"RemovePrefixCursor": {NamesStreams, access.Admin, func(s *Session) error { return s.RemovePrefixCursor(ctx, prefixID) }},
		"FollowPrefix":       {TakesPrefix, access.View, func(s *Session) error { return s.FollowPrefix(ctx, PrefixFollow{}, nil) }},
		"RecentRows":         {TakesPrefix, access.View, func(s *Session) error { return sitetest.ErrOf(s.RecentRows(ctx, PrefixRead{})) }},
		"TailPrefixOwned": {TakesPrefix, access.View, func(s *Session) error {
			_, rows := s.TailPrefixOwned(ctx, "", 0, Range{}, 0)
			return firstErr(rows)
		}},

		"Streams":           {TakesPrefix, access.View, func(s *Session) error { return sitetest.ErrOf(s.Streams(ctx, StreamQuery{}, nil)) }},
		"SetProtection":     {NamesStreams, access.Admin, func(s *Session) error { return s.SetProtection(ctx, rule.Prefix, true) }},
		"ProtectedPrefixes": {TakesPrefix, access.View, func(s *Session) error { return sitetest.ErrOf(s.ProtectedPrefixes(ctx)) }},
		"Usage":             {TakesPrefix, access.View, func(s *Session) error { return sitetest.ErrOf(s.Usage(ctx, health.UsageQuery{})) }},
		"Rules":             {TakesPrefix, access.View, func(s *Session) error { return sitetest.ErrOf(s.Rules(ctx)) }},
		"DeletePrefix":      {TakesPrefix, access.Admin, func(s *Session) error { return sitetest.ErrOf(s.DeletePrefix(ctx, PrefixDelete{Prefix: other})) }},
		"Erase": {TakesPrefix, access.Admin, func(s *Session) error {
			return sitetest.ErrOf(s.Erase(ctx, Erase{Stream: other, Positions: []string{"1"}}))
		}},
		"Receipts":     {TakesPrefix, "view read admin", func(s *Session) error { return sitetest.ErrOf(s.Receipts(ctx, ReceiptQuery{})) }},
		"Deletes":      {TakesPrefix, access.View, func(s *Session) error { return sitetest.ErrOf(s.Deletes(ctx, DeletesQuery{})) }},
		"Flush":        {TakesPrefix, access.Admin, func(s *Session) error { return sitetest.ErrOf(s.Flush(ctx, FlushScope{})) }},
		"ReadPrefix":   {TakesPrefix, access.View, func(s *Session) error { return firstErr(s.ReadPrefix(ctx, PrefixRead{})) }},
		"ResumePrefix": {TakesPrefix, access.View, func(s *Session) error { return firstErr(s.ResumePrefix(ctx, nil, segment.Chain{}, 1, 1)) }},
		"ReadPrefixOwned": {TakesPrefix, access.View, func(s *Session) error {
			return readErr(s.ReadPrefixOwned(ctx, PrefixRead{}, segment.Chain{}, 1))
		}},
		"Cursors": {TakesPrefix, access.View, func(s *Session) error {
			_, _, err := s.Cursors(ctx, streamops.CursorQuery{})
			return err
		}},

		"ReadShard":      {SpansStreams, access.View, func(s *Session) error { return readErr(s.ReadShard(ctx, ref, Range{})) }},
		"FollowShard":    {SpansStreams, access.View, func(s *Session) error { return s.FollowShard(ctx, ref, Range{}, nil) }},
		"Consumers":      {SpansStreams, access.View, func(s *Session) error { return sitetest.ErrOf(s.Consumers(ctx, ref)) }},
		"Consumer":       {SpansStreams, access.View, func(s *Session) error { return sitetest.ErrOf(s.Consumer(ctx, ref, "c")) }},
		"CreateConsumer": {SpansStreams, access.Read, func(s *Session) error { return sitetest.ErrOf(s.CreateConsumer(ctx, ref, "c", Position{})) }},
		"PullConsumer":   {SpansStreams, access.Read, func(s *Session) error { return firstErr(s.PullConsumer(ctx, ref, "c", 1, 0)) }},
		"AckConsumer":    {SpansStreams, access.Read, func(s *Session) error { return sitetest.ErrOf(s.AckConsumer(ctx, ref, "c", Position{})) }},
		"RemoveConsumer": {SpansStreams, access.Admin, func(s *Session) error { return s.RemoveConsumer(ctx, ref, "c") }},
		"Status":         {SpansStreams, access.View, func(s *Session) error { return sitetest.ErrOf(s.Status(ctx, StatusQuery{})) }},
		"LimitedCallers": {SpansStreams, access.View, func(s *Session) error { return sitetest.ErrOf(s.LimitedCallers()) }},
		"Requests":       {SpansStreams, access.View, func(s *Session) error { return sitetest.ErrOf(s.Requests(ctx)) }},
		"OwnEntry":       {SpansStreams, access.View, func(s *Session) error { return sitetest.ErrOf(s.OwnEntry()) }},
		"OwnShards":      {SpansStreams, access.View, func(s *Session) error { return sitetest.ErrOf(s.OwnShards()) }},
		"Explain":        {SpansStreams, access.View, func(s *Session) error { return sitetest.ErrOf(s.Explain(ctx, Question{})) }},

		"CheckStreamEpoch": {NamesStreams, access.View, func(s *Session) error { return s.CheckStreamEpoch(ctx, other, Range{}) }},
		"CheckShardEpoch":  {SpansStreams, access.View, func(s *Session) error { return s.CheckShardEpoch(ctx, ref, Range{}) }},

		"PublishShards":    {TakesPrefix, access.Admin, func(s *Session) error { return s.PublishShards(ctx, nil) }},
		"AbortTransaction": {SpansStreams, access.Admin, func(s *Session) error { return s.AbortTransaction(ctx, "id", 1) }},
		"OpenTransactions": {SpansStreams, access.View, func(s *Session) error {
			return s.OpenTransactions(ctx, "", nil) // there are none
		}},
	}
	// These are checks, or route a request that an operation then checks.
	helpers := []string{
		"AwaitFinal", "CheckChange", "CheckStream", "RecordChange", "RecordEvents", "Recording", "RefuseLimited", "Renew", "WithAllRows", "WithAllRowsOf", // for topics and groups
		"EraseTopicFromEvents", "NewReceipt", "ReferToWriter", "WithReceipt", // for purges
		"Authorize", "AuthorizeCursor", "AuthorizePrefixCursor", "AuthorizeStream", "Rights", "RightsForLag", "Account", "AdmitRead", "AdmitProduce",
		"Allow", "AllowIdempotence", "AllowUsers", "Grant", "IsPrincipal", "RequireACL", "RulesChanged",
		"CheckChainLosses", "Deliver", "DeliverToWriter", "Forwards", "Incomplete", "NoteUnreachable", "Origin", "Outdated", "Owner", "RecordedOrigin", "StoppedAtTransaction",
	}
	for _, name := range sitetest.OwnMethods[*Session, *epoch]() {
		if _, declared := operations[name]; !declared && !slices.Contains(helpers, name) {
			t.Errorf("Session.%s declares no kind: add it to this table", name)
		}
	}
	const all = "append view read admin"
	as := func(scopes string) *Session {
		b := Parts{}.New(RoleWriter, Options{Tokens: sitetest.TeamToken(scopes)})
		return b.As(Caller{})
	}
	for name, op := range operations {
		if err := op.call(principalWithAllRights(Options{})); !errors.Is(err, access.ErrForbidden) {
			t.Errorf("%s as a principal: %v", name, err)
		}
		if err := op.call(as(strings.Replace(all, op.scope, "", 1))); !errors.Is(err, access.ErrForbidden) || errors.Is(err, access.ErrLimited) {
			t.Errorf("%s without the scope %s: %v", name, op.scope, err)
		}
		if op.kind == TakesPrefix { // the HTTP tests check their results
			continue
		}
		if err := op.call(as(op.scope)); !errors.Is(err, access.ErrLimited) {
			t.Errorf("%s outside the token's streams: %v", name, err)
		}
	}
}

func FuzzStoredProducer(f *testing.F) {
	for _, name := range []string{"p", "otlp:x", "p/resumed-3", strings.Repeat("p", 150), strings.Repeat("é", 100), "p/resumed-" + strings.Repeat("1", 190)} {
		f.Add(name)
	}
	a, b := namespace.ForPrefixes([]string{"a", "b"}), namespace.ForPrefixes([]string{"ab"})
	f.Fuzz(func(t *testing.T, name string) {
		if segment.CheckProducer(name) != nil {
			return
		}
		stored := storedProducer(a, name)
		if got, _ := namespace.Split(stored); got != a || segment.CheckProducer(stored) != nil || stored == storedProducer(b, name) || storedProducer("", name) != name {
			t.Fatalf("%q is stored as %q", name, stored)
		}
		if next := segment.ResumedProducer(name, 7); next != "" && !strings.Contains(name, segment.ResumedSeparator) {
			if original, sequence := segment.OriginalProducer(storedProducer(a, next), 1); original != stored || sequence != 7 {
				t.Errorf("salvage takes %q for %q, sequence %d", next, original, sequence)
			}
		}
	})
}

// Stored names must not change, or producers would lose their sequences in an upgrade.
func TestStoredProducerIsStable(t *testing.T) {
	t.Parallel()
	if got := storedProducer(namespace.ForPrefixes([]string{"a/", "b/"}), "p"); got != "~tEP3-nU5AH4pD/p" {
		t.Error(got)
	}
}
