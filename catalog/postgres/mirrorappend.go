package postgres

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/segment"
)

const (
	appendVerb = "AppendMirror"
	// appendTimeout bounds one Append, including its wait for a connection and for a synchronous
	// standby. Its callers have long since fallen back to the bucket.
	appendTimeout = 5 * time.Second
	// gateBusy is the term that appendPieces returns for a gate that it could not lock.
	gateBusy = -1
)

// appendPieces is one statement, and so one round trip with its commit. A row lock returns the
// row's latest version, so the term, next_seq and key that it checks hold until that commit.
// Each gate is locked once, which keeps a chain's pieces from being stored in part.
var appendPieces = fmt.Sprintf(`WITH version AS MATERIALIZED (
	SELECT max(version_id) AS v FROM goose_db_version WHERE `+applied+`
), key AS MATERIALIZED (
	SELECT FROM mirror_key WHERE id = $1::bytea AND retired = 0 AND NOT revoked FOR SHARE
), gates AS MATERIALIZED (
	SELECT array_agg(coalesce(g.term, (SELECT %d FROM mirror_gate WHERE epoch = c.epoch AND shard = c.shard), 0) ORDER BY c.i) AS term,
		array_agg(g.next_seq ORDER BY c.i) AS next_seq
	FROM unnest($2::int8[], $3::int8[]) WITH ORDINALITY c(epoch, shard, i)
	LEFT JOIN LATERAL (SELECT term, next_seq FROM mirror_gate WHERE epoch = c.epoch AND shard = c.shard FOR SHARE SKIP LOCKED) g ON true
), stored AS (
	INSERT INTO mirror (epoch, shard, base, id, to_offset, from_offset, term, first, next, created, size, uuid, prev, key, streams, data)
	SELECT $2[p.chain], $3[p.chain], p.base, p.id, p.to_offset, p.from_offset, p.term, p.first, p.next,
		coalesce($18::int8, (extract(epoch FROM statement_timestamp()) * 1000000)::int8 * 1000), octet_length(p.data),
		p.uuid, p.prev, $1, ($17::int8[])[p.streams_from:p.streams_to], p.data
	FROM gates, unnest($4::int8[], $5::int8[], $6::int8[], $7::int8[], $8::int8[], $9::int8[], $10::int8[], $11::int8[], $12::int8[], $13::int8[], $14::bytea[], $15::bytea[], $16::bytea[])
		p(chain, base, id, to_offset, from_offset, term, first, next, streams_from, streams_to, uuid, prev, data)
	WHERE (SELECT v FROM version) = %d AND EXISTS (SELECT FROM key) AND p.term = gates.term[p.chain] AND p.base >= gates.next_seq[p.chain]
	ON CONFLICT DO NOTHING
)
SELECT v, EXISTS (SELECT FROM key), gates.term FROM version, gates`, gateBusy, mirrorVersion)

// appendPiece stores one piece if appendPieces would, and otherwise does nothing, which leaves
// the outcome to appendPieces. Most commits of a lightly loaded writer have one piece, and starting
// the larger plan takes about as long as the commit.
var appendPiece = fmt.Sprintf(`INSERT INTO mirror (key, epoch, shard, base, id, to_offset, from_offset, term, first, next, uuid, prev, data, streams, created, size)
SELECT k.id, g.epoch, g.shard, $4::int8, $5::int8, $6::int8, $7::int8, g.term, $9::int8, $10::int8, $11::bytea, $12::bytea, $13::bytea, $14::int8[],
	coalesce($15::int8, (extract(epoch FROM statement_timestamp()) * 1000000)::int8 * 1000), octet_length($13)
FROM mirror_key k, mirror_gate g
WHERE k.id = $1::bytea AND k.retired = 0 AND NOT k.revoked AND g.epoch = $2::int8 AND g.shard = $3::int8 AND g.term = $8::int8 AND g.next_seq <= $4
	AND (SELECT max(version_id) FROM goose_db_version WHERE `+applied+`) = %d
FOR SHARE SKIP LOCKED ON CONFLICT DO NOTHING`, mirrorVersion)

// newAppendPool returns the one connection that Append uses, so that it never queues behind other
// operations. It connects on first use.
func newAppendPool(ctx context.Context, config *pgxpool.Config) (*pgxpool.Pool, error) {
	config = config.Copy()
	config.MaxConns, config.MinConns, config.MinIdleConns = 1, 0, 0
	config.ShouldPing = func(context.Context, pgxpool.ShouldPingParams) bool { return false }
	prepare := config.AfterConnect
	config.AfterConnect = func(ctx context.Context, c *pgx.Conn) error {
		if err := prepare(ctx, c); err != nil {
			return err
		}
		// Planning the statement takes longer than running it.
		_, err := c.Exec(ctx, "SET plan_cache_mode = force_generic_plan")
		return err
	}
	return pgxpool.NewWithConfig(ctx, config)
}

// appendResult is the row that appendPieces returns.
type appendResult struct {
	version  int64
	keyValid bool
	terms    []int64 // of the gates
}

func (m mirrorStore) Append(ctx context.Context, pieces []mirrortable.Piece) (map[segment.Chain]mirrortable.Outcome, error) {
	d := m.d
	if d.readOnly {
		return nil, fmt.Errorf("%w: %s", catalog.ErrReadOnly, appendVerb)
	}
	if err := catalog.ValidatePieces(pieces); err != nil || len(pieces) == 0 {
		return nil, err
	}
	before := m.Known()
	result, err := d.appendWithRetry(ctx, pieces)
	unexpectedSQLError := codeOf(err) != "" && catalog.KindOf(err) == nil
	newerSchema := result.version > mirrorVersion
	if unexpectedSQLError || newerSchema {
		// An ordinary transaction finds out whether the schema is newer, or has no mirror.
		if _, checkErr := d.Now(ctx); checkErr != nil {
			return nil, checkErr
		}
		if m.Known() != mirrortable.Enabled {
			return nil, catalog.ErrMirrorOff
		}
	}
	if err != nil {
		return nil, mapError(appendVerb, err)
	}
	d.mode.saw(result.version, before)
	d.vacuum.add(pieces)
	return result.outcomes(firstPieces(pieces))
}

func (r *appendResult) outcomes(chains []*mirrortable.Piece) (map[segment.Chain]mirrortable.Outcome, error) {
	if r.version != mirrorVersion {
		return nil, catalog.ErrMirrorOff
	}
	outcomes := make(map[segment.Chain]mirrortable.Outcome, len(chains))
	for i, first := range chains {
		switch r.terms[i] {
		case int64(first.Term):
			if !r.keyValid {
				return nil, catalog.ErrMirrorKeyRetired
			}
			outcomes[first.Chain] = mirrortable.Stored
		case gateBusy:
			outcomes[first.Chain] = mirrortable.Busy
		default:
			outcomes[first.Chain] = mirrortable.Closed
		}
	}
	return outcomes, nil
}

// firstPieces returns the first piece of each chain.
func firstPieces(pieces []mirrortable.Piece) (firsts []*mirrortable.Piece) {
	for i := range pieces {
		if i == 0 || pieces[i].Chain != pieces[i-1].Chain {
			firsts = append(firsts, &pieces[i])
		}
	}
	return firsts
}

func (d *DB) insertPieces(ctx context.Context, c *pgx.Conn, pieces []mirrortable.Piece) (r appendResult, err error) {
	var now *int64
	if d.clock != nil {
		now = new(int64)
		*now = column.Nanos(d.clock())
	}
	if p := &pieces[0]; len(pieces) == 1 {
		tag, err := c.Exec(ctx, appendPiece, p.Key[:], int64(p.Chain.Epoch), int64(p.Chain.Shard), int64(p.Base), int64(p.ID), p.To, p.From,
			int64(p.Term), int64(p.First), int64(p.Next), p.UUID[:], p.Prev[:], p.Data, append([]int64{}, p.Streams...), now)
		if err != nil || tag.RowsAffected() == 1 {
			return appendResult{version: mirrorVersion, keyValid: true, terms: []int64{int64(p.Term)}}, err
		}
	}
	err = c.QueryRow(ctx, appendPieces, appendArguments(pieces, now)...).Scan(&r.version, &r.keyValid, &r.terms)
	return r, err
}

func appendArguments(pieces []mirrortable.Piece, now *int64) []any {
	var epochs, shards []int64
	var numbers [10][]int64
	var blobs [3][][]byte
	streams := []int64{}
	for i := range pieces {
		p := &pieces[i]
		if i == 0 || p.Chain != pieces[i-1].Chain {
			epochs, shards = append(epochs, int64(p.Chain.Epoch)), append(shards, int64(p.Chain.Shard))
		}
		for k, n := range [len(numbers)]int64{
			int64(len(epochs)), int64(p.Base), int64(p.ID), p.To, p.From, int64(p.Term), int64(p.First), int64(p.Next),
			int64(len(streams) + 1), int64(len(streams) + len(p.Streams)),
		} {
			numbers[k] = append(numbers[k], n)
		}
		for k, b := range [len(blobs)][]byte{p.UUID[:], p.Prev[:], p.Data} {
			blobs[k] = append(blobs[k], b)
		}
		streams = append(streams, p.Streams...)
	}
	args := []any{pieces[0].Key[:], epochs, shards}
	for _, values := range numbers {
		args = append(args, values)
	}
	return append(args, blobs[0], blobs[1], blobs[2], streams, now)
}

// appendWithRetry tries a second connection at once, because the first is not pinged and may have
// been closed, or its server replaced, while it was idle. Longer outages are left to the caller.
func (d *DB) appendWithRetry(ctx context.Context, pieces []mirrortable.Piece) (appendResult, error) {
	if err := d.enter(); err != nil {
		return appendResult{}, err
	}
	defer d.closing.RUnlock()
	ctx, cancel := context.WithTimeout(ctx, d.dialer.extend(appendTimeout, connectionTrips))
	defer cancel()
	result, sent, err := d.appendOnce(ctx, pieces)
	unknown := mayHaveCommitted(sent, err)
	if gone(err) || conflicted(err) || errors.Is(err, catalog.ErrSessionEnded) {
		result, sent, err = d.appendOnce(ctx, pieces)
		unknown = unknown || mayHaveCommitted(sent, err) // a refused retry does not undo the first attempt
	}
	if err != nil && unknown && catalog.KindOf(err) == nil {
		err = fmt.Errorf("%w: %s: %w", catalog.ErrAmbiguous, appendVerb, err)
	}
	return result, err
}

// mayHaveCommitted reports whether an attempt failed in a way that leaves its outcome unknown.
func mayHaveCommitted(sent bool, err error) bool {
	return sent && err != nil && !certain(err)
}

// checkAppendSession fails if a connection is not in the session that ctx requires. The database has
// then restarted or failed over, and the caller must check for lost commits before it appends.
func checkAppendSession(ctx context.Context, c *pgx.Conn) error {
	return catalog.CheckSession(ctx, appendVerb, func() catalog.Session { return serverOf(c).session })
}

// appendConn borrows an ordinary connection while the server has no room for that of appendPool.
func (d *DB) appendConn(ctx context.Context) (c *pgxpool.Conn, release func(*pgxpool.Conn), err error) {
	if !d.appendFull.within(fullRetry) {
		if c, err = d.appendPool.Acquire(ctx); !d.appendFull.note(err) {
			return c, (*pgxpool.Conn).Release, err
		}
	}
	c, err = d.queue.acquire(ctx, d.pool)
	return c, d.queue.release, err
}

func (d *DB) appendOnce(ctx context.Context, pieces []mirrortable.Piece) (r appendResult, sent bool, err error) {
	c, release, err := d.appendConn(ctx)
	if errors.Is(err, catalog.ErrInvalid) || loginRefused(err) { // as in acquire, neither is final
		return r, false, fmt.Errorf("%w: %s%s", catalog.ErrUnavailable, err.Error(), refusedFor(err))
	}
	if err != nil {
		return r, false, err
	}
	defer release(c)
	// After any failure the connection is closed, because it may lead to a former primary.
	if err := checkAppendSession(ctx, c.Conn()); err != nil {
		_ = c.Conn().Close(ctx)
		return appendResult{}, false, err
	}
	if err := d.commits.admit(ctx, c.Conn()); err != nil {
		_ = c.Conn().Close(ctx)
		return appendResult{}, false, err
	}
	err = d.commits.commit(c.Conn(), func() (err error) {
		r, err = d.insertPieces(ctx, c.Conn(), pieces)
		return err
	})
	if err != nil {
		_ = c.Conn().Close(ctx)
		return appendResult{}, true, err
	}
	if warning := noticesOf(c.Conn()).warning(); warning != "" { // see notices
		return appendResult{}, true, fmt.Errorf("%w: %s: %s", catalog.ErrAmbiguous, appendVerb, warning)
	}
	return r, true, nil
}
