package access

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/base/wakeup"
)

// Quota limits how much a token uses of each server. A zero field sets no limit.
type Quota struct {
	// AppendRate is in bytes of rows per second, before compression.
	AppendRate int64 `json:"append_rate,omitempty"`
	// MaxReads counts the reads, follows and pulls in flight.
	MaxReads int64 `json:"max_reads,omitempty"`
}

const (
	// appendBurst is how much unused allowance a token can save up.
	appendBurst = time.Second
	// maxAppendWait is below the 5 s for which OpenTelemetry's Collector waits. Up to that, a delay is better than
	// a refusal: Fluent Bit repeats a whole series of requests if one fails, and by default only once.
	maxAppendWait = 4 * time.Second
	// The rate's bounds keep the time that pays for a request within a Duration, and above zero.
	minAppendRate, maxAppendRate = 1, 1 << 40
)

// ParseAppendRate reads a size per second, such as 2MiB. Its error does not quote the text.
func ParseAppendRate(text string) (int64, error) {
	n, err := humanize.ParseBytes(strings.TrimSuffix(text, "/s"))
	// The library ignores commas, so it would read 1,5MiB as 15MiB.
	if inRange := n >= minAppendRate && n <= maxAppendRate; err == nil && inRange && !strings.Contains(text, ",") {
		return int64(n), nil
	}
	return 0, errors.New("must be a size per second from 1B to 1TiB, such as 2MiB")
}

// ParseMaxReads reads a positive number. Its error does not quote the text.
func ParseMaxReads(text string) (int64, error) {
	if n, err := strconv.ParseInt(text, 10, 32); err == nil && n > 0 {
		return n, nil
	}
	return 0, errors.New("must be a positive number, such as 16")
}

// fields returns the quota as the token file has it.
func (q Quota) fields() (fields []string) {
	if q.AppendRate > 0 {
		fields = append(fields, "append-rate="+exactSize(q.AppendRate))
	}
	if q.MaxReads > 0 {
		fields = append(fields, "max-reads="+strconv.FormatInt(q.MaxReads, 10))
	}
	return fields
}

// exactSize uses the largest unit that needs no rounding.
func exactSize(bytes int64) string {
	units := []string{"B", "KiB", "MiB", "GiB"}
	for bytes%1024 == 0 && len(units) > 1 {
		bytes, units = bytes/1024, units[1:]
	}
	return strconv.FormatInt(bytes, 10) + units[0]
}

// ErrOverQuota means that a request had no effect, and can succeed later. The error is a *QuotaError.
var ErrOverQuota = errors.New("the token has reached a limit")

// QuotaError says which limit, and when to retry.
type QuotaError struct {
	Detail     string
	RetryAfter time.Duration
}

func (e *QuotaError) Error() string { return e.Detail }
func (e *QuotaError) Unwrap() error { return ErrOverQuota }

// Quota returns the limits that the caller's token had at its last request.
func (a *Account) Quota() Quota {
	if a == nil {
		return Quota{}
	}
	return Quota{a.appendRate.Load(), a.maxReads.Load()}
}

func (a *Account) setQuota(q Quota) {
	if a.Quota() == q {
		return
	}
	a.maxReads.Store(q.MaxReads)
	if a.appendRate.Swap(q.AppendRate) != q.AppendRate {
		a.paidAt.Store(0) // a debt at the old rate would outlast a raised limit
	}
}

func (a *Account) usesQuota() bool {
	return a.reads.Load()+a.forwardedReads.Load()+a.shardReads.Load() > 0 || a.AppendDelay() > 0
}

// AppendDelay returns how long the caller must wait before it appends again.
func (a *Account) AppendDelay() time.Duration {
	if a.Quota().AppendRate == 0 {
		return 0
	}
	return time.Duration(max(a.paidAt.Load()-a.now(), 0))
}

// AdmitAppend charges bytes to the caller, and waits until its earlier appends are paid for. So a request of
// any size passes, and delays the next one. It refuses the request if that wait would be too long. A waiting
// request counts towards the wait of the next, which bounds them all to a few seconds of the rate.
// After an error, nothing is charged.
func (a *Account) AdmitAppend(ctx context.Context, bytes int64) error {
	rate := a.Quota().AppendRate
	if rate == 0 {
		return nil
	}
	var wait time.Duration
	for paid := false; !paid; {
		paidAt, now := a.paidAt.Load(), a.now()
		wait = time.Duration(paidAt - now)
		if err := a.refuseWait(ctx, wait); err != nil {
			return err
		}
		paid = a.pay(paidAt, now, costAt(rate, bytes))
	}
	if wait <= 0 {
		return nil
	}
	a.CountRefusal(AppendRate)
	if err := wakeup.Wait(ctx, wait); err != nil {
		a.ChargeAppend(-bytes)
		return err
	}
	return nil
}

// CheckAppend returns the refusal that AdmitAppend would, so that such a request takes no memory.
func (a *Account) CheckAppend(ctx context.Context) error { return a.refuseWait(ctx, a.AppendDelay()) }

func (a *Account) refuseWait(ctx context.Context, wait time.Duration) error {
	if wait <= 0 {
		return nil
	}
	limit := maxAppendWait
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/5*4) // the rest is for storing the rows
	}
	if wait <= limit {
		return nil
	}
	a.CountRefusal(AppendRate)
	detail := fmt.Sprintf("the token %q may append %s per second on this server; retry later, or raise append-rate in the token file",
		a.name, printable.Bytes(a.appendRate.Load()))
	return &QuotaError{detail, wait}
}

// ChargeAppend charges bytes that cannot be refused. A negative number is a refund.
func (a *Account) ChargeAppend(bytes int64) {
	rate := a.Quota().AppendRate
	if rate == 0 {
		return
	}
	for paid := false; !paid; {
		paid = a.pay(a.paidAt.Load(), a.now(), costAt(rate, bytes))
	}
}

// pay reports false if another request has changed paidAt meanwhile.
func (a *Account) pay(paidAt, now, cost int64) bool {
	return a.paidAt.CompareAndSwap(paidAt, max(paidAt, now-int64(appendBurst))+cost)
}

func costAt(rate, bytes int64) int64 {
	return int64(float64(bytes) / float64(rate) * float64(time.Second))
}

// ReadSlot is one of a token's MaxReads. The zero value holds nothing.
type ReadSlot struct{ count *atomic.Int64 }

// Release must be called once.
func (s ReadSlot) Release() {
	if s.count != nil {
		s.count.Add(-1)
	}
}

// TryRead takes a slot if the caller has one left. Reads that another server sends for the caller have
// as many slots again. They already hold one there, and two servers could otherwise wait for each other.
func (a *Account) TryRead(forwarded bool) (ReadSlot, bool) {
	if a == nil {
		return ReadSlot{}, true
	}
	if forwarded {
		return takeSlot(&a.forwardedReads, a.maxReads.Load())
	}
	return takeSlot(&a.reads, a.maxReads.Load())
}

func takeSlot(count *atomic.Int64, limit int64) (ReadSlot, bool) {
	for { // it counts without a limit too, because a reload can add one
		n := count.Load()
		if limit > 0 && n >= limit {
			return ReadSlot{}, false
		}
		if count.CompareAndSwap(n, n+1) {
			return ReadSlot{count}, true
		}
	}
}

// AdmitRead is TryRead for a request that is refused without a slot.
func (a *Account) AdmitRead(forwarded bool) (ReadSlot, error) {
	if slot, ok := a.TryRead(forwarded); ok {
		return slot, nil
	}
	return ReadSlot{}, a.refuseRead()
}

// AdmitShardRead admits one shard's part of a prefix follow or pull that another server has admitted.
// Such a read waits in all shards at once, so the caller has its slots again for each shard.
func (a *Account) AdmitShardRead(shards uint32) (ReadSlot, error) {
	if a == nil {
		return ReadSlot{}, nil
	}
	if slot, ok := takeSlot(&a.shardReads, a.maxReads.Load()*int64(shards)); ok {
		return slot, nil
	}
	return ReadSlot{}, a.refuseRead()
}

func (a *Account) refuseRead() error {
	a.CountRefusal(MaxReads)
	detail := fmt.Sprintf("the token %q may have %s in flight on this server; retry when one has ended, or raise max-reads in the token file",
		a.name, printable.Count(a.maxReads.Load(), "read"))
	return &QuotaError{detail, time.Second}
}
