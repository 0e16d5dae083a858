package sim

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// mirrorPlants are scenarios for ack=mirrored, each with a bug that it must expose.
func mirrorPlants() []Plant {
	plant := func(name string, actions func(*script), bugs ...func(*Config)) Plant {
		return Plant{Name: "mirror: " + name, Rules: []Rule{ruleMirror, ruleDelete, "I1", "I2", "I7", "I8"}, tune: mirrorScript(actions), plant: func(cfg *Config) {
			for _, bug := range bugs {
				bug(cfg)
			}
		}}
	}
	skip := func(g memory.Guard) func(*Config) { return func(cfg *Config) { cfg.skip(g) } }
	noCommit := sending(func([]mirrortable.Piece) []mirrortable.Piece { return nil })
	noReplay := inMirror(func(m mirrortable.Store) mirrortable.Store { return noExtents{m} })
	gateAtAcquire := inCatalog(func(c catalog.Catalog) catalog.Catalog { return termBegunAtAcquire{c} })
	unconfirmed := inCatalogOf("w2", func(c catalog.Catalog) catalog.Catalog { return skipsWitness{c, witness.ErrNoWitness} })
	busy := plant("a busy gate acknowledged", diskLost, inMirror(func(m mirrortable.Store) mirrortable.Store { return ignoresBusy{m} }))
	busy.tune = func(cfg *Config) {
		mirrorScript(diskLost)(cfg)
		cfg.Hooks.Catalog = func(_ string, c catalog.Catalog) catalog.Catalog {
			return withMirror{c, func(m mirrortable.Store) mirrortable.Store { return &busyOnce{Store: m} }}
		}
	}
	return []Plant{
		plant("acknowledged before the commit", diskLost, noCommit),
		plant("many streams acknowledged before the commit", manyStreamsThenDiskLost, noCommit),
		plant("fence without replay", diskLost, noReplay, skip(mirrortable.GuardMirroredRows)),
		plant("acquire leaves the gate open", frozenOwnerWakes, skip(mirrortable.GuardGateClosed)),
		plant("gate opened at acquire, with a clone", cloneDuringUpload, gateAtAcquire, skip(mirrortable.GuardGateAtAbsorb)).embedded(),
		plant("gate opened at acquire, with a late fence", lateFenceAfterTakeBack, gateAtAcquire, skip(mirrortable.GuardGateAtAbsorb)).embedded(),
		plant("only the UUID of an absorbed segment compared", lateReplayAfterTakeBack, inCatalogOf("w1", func(c catalog.Catalog) catalog.Catalog { return assumesWholeSegment{c} })),
		plant("no restart check", oldSnapshotRestarts, noReplay),
		plant("unsynced bytes sent", diskFills, editingFrames(addUnsyncedFrame)),
		plant("only mirrored frames sent", interleavedLocalRows, editingFrames(dropLocalFrame)),
		plant("acknowledged at the cap", longBucketOutage, answeredLocally(isNearCap)),
		plant("predecessor skipped", rotationDuringOutage, sending(func(p []mirrortable.Piece) []mirrortable.Piece { return p[len(p)-1:] })),
		plant("pieces keyed by their start", longerResend, inMirror(func(m mirrortable.Store) mirrortable.Store { return keyedByStart{m} })),
		plant("next seq ignored", commitAfterAbsorb, skip(mirrortable.GuardLatePiece)),
		busy,
		plant("replay without rereading", longerSlotWins, func(cfg *Config) {
			cfg.Hooks.Requests = func(_ string, d objstore.Driver) objstore.Driver { return existsIsMine{d} }
		}),
		plant("absorb deletes all pieces", crashBetweenReplayedSegments, skip(mirrortable.GuardLaterPieces)),
		plant("void deletes pieces", corruptSlotVoided, skip(mirrortable.GuardVoidPieces)),
		plant("replay under the new term", diskLost, skip(mirrortable.GuardMirroredRows), inCatalog(func(c catalog.Catalog) catalog.Catalog { return absorbsInOwnTerm{c} })),
		plant("retry answered without waiting", localAppendRetriedAsMirrored, answeredLocally(func(_ broker.Writer, o localtier.AppendOptions) bool { return o.Producer.ID != "" })),
		plant("unmirrored position reported", conditionFailsThenDiskLost, answeredLocally(func(_ broker.Writer, o localtier.AppendOptions) bool { return o.IfLast == "none" })),
		plant("chain closed without replay", reshardWithDeadOwner, noReplay, skip(mirrortable.GuardMirroredRows)),
		plant("pieces from a later snapshot", absorbDuringRead, inMirror(func(m mirrortable.Store) mirrortable.Store { return noSnapshot{m} })),
		plant("follower not given mirrored rows", followerCrossesAbsorb, inMirror(func(m mirrortable.Store) mirrortable.Store { return noPieces{m, ".poll"} })),
		plant("delete without waiting", deleteWithDeadOwner, inCatalog(func(c catalog.Catalog) catalog.Catalog { return allTermsClean{c} })),
		plant("confirmed offset kept after a failover", rollbackLosesPieces, inCatalog(func(c catalog.Catalog) catalog.Catalog { return noSessions{c} })),
		plant("replay uploaded before confirming", rollbackLosesReplay, unconfirmed),
		plant("fence uploaded before confirming", rollbackLosesFence, unconfirmed),
		plant("rebuild leaves gates open", rebuildWithLiveWriter, inMirror(func(m mirrortable.Store) mirrortable.Store { return noDrain{m} })),
		plant("retired key accepted", ownerWakesAfterItsKeyIsRetired, skip(mirrortable.GuardRetiredKey)),
		plant("key in use retired", auditWithDeadOwner, skip(mirrortable.GuardKeyInUse)),
	}
}

func inCatalog(wrap func(catalog.Catalog) catalog.Catalog) func(*Config) {
	return inCatalogOf("", wrap)
}

// inCatalogOf wraps the catalog of the processes whose names have a prefix.
func inCatalogOf(prefix string, wrap func(catalog.Catalog) catalog.Catalog) func(*Config) {
	return func(cfg *Config) {
		cfg.Hooks.Above = func(name string, c catalog.Catalog) catalog.Catalog {
			if !strings.HasPrefix(name, prefix) {
				return c
			}
			return wrap(c)
		}
	}
}

// answeredLocally acknowledges the appends that match after their fsync alone.
func answeredLocally(match func(broker.Writer, localtier.AppendOptions) bool) func(*Config) {
	return func(cfg *Config) {
		cfg.Hooks.Writer = func(w broker.Writer) broker.Writer { return skipsMirror{w, match} }
	}
}

type skipsMirror struct {
	broker.Writer
	match func(broker.Writer, localtier.AppendOptions) bool
}

func (w skipsMirror) AppendWith(ctx context.Context, stream string, rows []segment.Row, o localtier.AppendOptions) (localtier.Result, error) {
	if w.match(w.Writer, o) {
		o.Ack = localtier.AckLocal
	}
	return w.Writer.AppendWith(ctx, stream, rows, o)
}

// editingFrames changes the frames of each piece after a segment's first. edit may move its start.
func editingFrames(edit func(p *mirrortable.Piece, raw []byte) ([]byte, error)) func(*Config) {
	return func(cfg *Config) {
		actions := cfg.script
		cfg.script = func(s *script) {
			ctx, m := context.Background(), &s.check.mirror
			key, err := mirror.CreateKey(ctx, m.table, m.classes, segment.UUID{1})
			s.must(err)
			sending(func(pieces []mirrortable.Piece) []mirrortable.Piece {
				if p := pieces[0]; p.From > 0 {
					raw, openErr := m.keys.Open(ctx, &p)
					raw, editErr := edit(&p, raw)
					p, err = key.Seal(p.Segment, p.From, p.First, raw)
					s.must(errors.Join(openErr, editErr, err))
					return []mirrortable.Piece{p}
				}
				return pieces
			})(&s.cfg)
			actions(s)
		}
	}
}

func isNearCap(w broker.Writer, _ localtier.AppendOptions) bool {
	writer, ok := w.(*localtier.Writer)
	return ok && writer.Status()[0].MirrorBytes > 1<<10
}

// dropLocalFrame omits the first frame, which has the script's three local rows.
func dropLocalFrame(p *mirrortable.Piece, raw []byte) ([]byte, error) {
	n := segment.FrameLen(raw)
	p.From, p.First = p.From+n, p.First+3
	return raw[n:], nil
}

// addUnsyncedFrame adds a row whose write then fails.
func addUnsyncedFrame(p *mirrortable.Piece, raw []byte) ([]byte, error) {
	batch, err := segment.AppendBatch(nil, &segment.Batch{Stream: scriptStream, First: p.Next, Rows: []segment.Row{{Payload: []byte("unsynced")}}})
	if err != nil {
		return nil, err
	}
	return segment.AppendFrame(raw, p.UUID, p.To, segment.KindBatch, 0, batch)
}

func inMirror(wrap func(mirrortable.Store) mirrortable.Store) func(*Config) {
	return inCatalog(func(c catalog.Catalog) catalog.Catalog { return withMirror{c, wrap} })
}

type withMirror struct {
	catalog.Catalog
	wrap func(mirrortable.Store) mirrortable.Store
}

func (c withMirror) Mirror() mirrortable.Store { return c.wrap(c.Catalog.Mirror()) }

// sending stores only some pieces of each commit, and reports success for all.
func sending(pick func([]mirrortable.Piece) []mirrortable.Piece) func(*Config) {
	return inMirror(func(m mirrortable.Store) mirrortable.Store { return sendsSome{m, pick} })
}

type sendsSome struct {
	mirrortable.Store
	pick func([]mirrortable.Piece) []mirrortable.Piece
}

func (m sendsSome) Append(ctx context.Context, pieces []mirrortable.Piece) (map[segment.Chain]mirrortable.Outcome, error) {
	_, err := m.Store.Append(ctx, m.pick(pieces))
	return map[segment.Chain]mirrortable.Outcome{scriptChain: mirrortable.Stored}, err
}

type keyedByStart struct{ mirrortable.Store }

func (m keyedByStart) Append(ctx context.Context, pieces []mirrortable.Piece) (map[segment.Chain]mirrortable.Outcome, error) {
	stored, err := m.Read(ctx, mirrortable.Query{})
	if err != nil {
		return m.Store.Append(ctx, pieces)
	}
	return sendsSome{m.Store, func(pieces []mirrortable.Piece) []mirrortable.Piece {
		return slices.DeleteFunc(slices.Clone(pieces), func(p mirrortable.Piece) bool {
			return slices.ContainsFunc(stored.Pieces, func(s mirrortable.Piece) bool { return s.UUID == p.UUID && s.From == p.From })
		})
	}}.Append(ctx, pieces)
}

// busyOnce finds the gate locked at the first commit, as PostgreSQL does during an absorb.
type busyOnce struct {
	mirrortable.Store
	tried bool
}

func (m *busyOnce) Append(ctx context.Context, pieces []mirrortable.Piece) (map[segment.Chain]mirrortable.Outcome, error) {
	if m.tried {
		return m.Store.Append(ctx, pieces)
	}
	m.tried = true
	return map[segment.Chain]mirrortable.Outcome{scriptChain: mirrortable.Busy}, nil
}

type ignoresBusy struct{ mirrortable.Store }

func (m ignoresBusy) Append(ctx context.Context, pieces []mirrortable.Piece) (map[segment.Chain]mirrortable.Outcome, error) {
	return sendsSome{m.Store, slices.Clone[[]mirrortable.Piece]}.Append(ctx, pieces)
}

type noExtents struct{ mirrortable.Store }

func (noExtents) Extents(context.Context, segment.Chain) ([]mirrortable.Extent, error) {
	return nil, nil
}

type noDrain struct{ mirrortable.Store }

func (noDrain) Drain(context.Context) error { return nil }

// noPieces hides all pieces from one function.
type noPieces struct {
	mirrortable.Store
	caller string
}

func (m noPieces) Read(ctx context.Context, q mirrortable.Query) (mirrortable.Page, error) {
	page, err := m.Store.Read(ctx, q)
	if calledFrom(m.caller) {
		page.Pieces = nil
	}
	return page, err
}

// noSnapshot does not tell a reader how far the catalog has advanced since its plan.
type noSnapshot struct{ mirrortable.Store }

func (m noSnapshot) Read(ctx context.Context, q mirrortable.Query) (mirrortable.Page, error) {
	page, err := m.Store.Read(ctx, q)
	page.Last, page.NextSeq = segment.Pos{}, nil
	return page, err
}

type noSessions struct{ catalog.Catalog }

func (noSessions) Session(context.Context) (catalog.Session, error) { return "", nil }

// termBegunAtAcquire makes a writer believe that its term already has a slot.
type termBegunAtAcquire struct{ catalog.Catalog }

func (c termBegunAtAcquire) AcquireChain(ctx context.Context, a catalog.Acquire) (catalog.ChainRow, error) {
	row, err := c.Catalog.AcquireChain(ctx, a)
	row.LastTerm = row.Term
	return row, err
}

func (c termBegunAtAcquire) Chain(ctx context.Context, chain segment.Chain) (catalog.ChainRow, error) {
	row, err := c.Catalog.Chain(ctx, chain)
	if row.Address == "w1" && row.Term > 1 {
		row.LastTerm = row.Term
	}
	return row, err
}

// assumesWholeSegment reports the owner's three local rows as part of the replayed slot.
type assumesWholeSegment struct{ catalog.Catalog }

func (c assumesWholeSegment) Chain(ctx context.Context, chain segment.Chain) (catalog.ChainRow, error) {
	row, err := c.Catalog.Chain(ctx, chain)
	if row.AbsorbedEnd == 3 && row.LastTerm == 1 {
		row.NextSeq += 3
	}
	return row, err
}

type absorbsInOwnTerm struct{ catalog.Catalog }

func (c absorbsInOwnTerm) AbsorbSlot(ctx context.Context, a catalog.Absorb) (catalog.Absorbed, error) {
	a.Slot.Term = max(a.Slot.Term, a.CallerTerm)
	return c.Catalog.AbsorbSlot(ctx, a)
}
