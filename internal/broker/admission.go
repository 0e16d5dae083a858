package broker

import (
	"context"
	"errors"

	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/localtier"
)

// Accounts returns what each recent caller has used of this process.
func (b *Broker) Accounts() *access.Accounts { return &b.accounts }

// Account returns the caller's share of this process. It is nil without a valid token or a principal.
func (s *Session) Account() *access.Account {
	if s.IsPrincipal() {
		return s.accounts.Named(s.caller.Principal.Name)
	}
	if s.token.Load() == nil {
		_, _ = s.Rights(access.AnyScope) // the operation reports an invalid token
	}
	own := s.token.Load()
	if s.caller.OnBehalfOf == "" || !s.mayActForOthers(own) {
		return own
	}
	return s.accounts.Named(s.caller.OnBehalfOf)
}

// mayActForOthers reports whether the request may be from a writer that uses its own token. Such a token
// has no limit, so its holder gains no access by naming another caller.
func (s *Session) mayActForOthers(own *access.Account) bool {
	r, err := s.Rights(access.Append)
	if err != nil {
		return false
	}
	return own != nil && s.caller.Forwarding == ForwardDone && !r.Limited() && r.Quota == access.Quota{}
}

// AdmitRead waits for one of the reads that followers, waiting pulls and Kafka's fetches may run at once.
func (s *Session) AdmitRead(ctx context.Context) (release func(), _ error) {
	return s.AdmitReadFor(ctx, s.Account())
}

// AdmitReadFor is AdmitRead for work that outlives a session. The account is nil if callers share the work.
func (b *Broker) AdmitReadFor(ctx context.Context, by *access.Account) (release func(), _ error) {
	if err := b.reads.Acquire(ctx, by, 1); err != nil {
		return nil, err
	}
	return func() { b.reads.Release(by, 1) }, nil
}

// bytes is what an append counts for. An empty row counts too, so that it is not free.
func (a *Append) bytes() (n int64) {
	for i := range a.Rows {
		n += int64(max(len(a.Rows[i].Payload)+len(a.Rows[i].Txn), 1))
	}
	return n
}

// assign gives an append its caller's account, and returns the bytes that this writer is to store.
// The owner charges an append that is forwarded, so that it counts once.
func (s *Session) assign(account *access.Account, a *Append) int64 {
	a.account = account
	if s.caller.Charged || account.Quota().AppendRate == 0 {
		return 0
	}
	a.charged = 0
	if !s.Forwards() || s.Owns(s.ChainOf(a.Stream)) {
		a.charged = a.bytes()
	}
	return a.charged
}

// admitAppends charges a request to its caller and delays it, or refuses all of it.
func (s *Session) admitAppends(ctx context.Context, appends []Append) error {
	account, bytes := s.Account(), int64(0)
	for i := range appends {
		bytes += s.assign(account, &appends[i])
	}
	return admitBytes(ctx, account, bytes)
}

func admitBytes(ctx context.Context, account *access.Account, bytes int64) error {
	if bytes == 0 {
		return nil
	}
	return account.AdmitAppend(ctx, bytes)
}

// settleCharge follows an attempt at this writer. It counts new rows, and refunds rows that were not stored.
func (a *Append) settleCharge(res *localtier.Result, err error) {
	if a.account == nil {
		return
	}
	if err == nil && !res.Repeated {
		a.account.CountAppended(a.bytes())
		return
	}
	if storedNothing := err == nil || Rejected(err) || chainread.IsAny(err, localtier.ErrCondition, localtier.ErrSequence); storedNothing {
		a.refund()
	}
}

func (a *Append) refund() {
	a.account.ChargeAppend(-a.charged)
	a.charged = 0
}

// CodeOverQuota is the stable code of access.ErrOverQuota.
const CodeOverQuota = "rate-limited"

// OverQuotaAtOwner reports whether an owner refused a forwarded request because of the token's quota.
func OverQuotaAtOwner(err error) bool {
	refused, ok := errors.AsType[*OwnerError](err)
	return ok && refused.Code == CodeOverQuota
}
