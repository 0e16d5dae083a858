package access

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestAppendRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var accounts Accounts
		withRate := func(rate int64) *Account {
			return accounts.OfToken(Rights{Name: "team", Quota: Quota{AppendRate: rate}})
		}
		a := withRate(1000)
		time.Sleep(time.Hour) // it saves up one second
		if err := a.AdmitAppend(t.Context(), 6000); err != nil {
			t.Fatalf("a request above one second's allowance: %v", err)
		}
		if refused, ok := errors.AsType[*QuotaError](a.AdmitAppend(t.Context(), 1)); !ok || refused.RetryAfter != 5*time.Second {
			t.Fatalf("the next request: %v", refused)
		}
		time.Sleep(5 * time.Second)
		admitted := 0
		for end := time.Now().Add(10 * time.Second); time.Now().Before(end); admitted++ {
			if err := a.AdmitAppend(t.Context(), 2000); err != nil {
				t.Fatalf("a sender without pauses: %v", err)
			}
		}
		if admitted != 6 {
			t.Errorf("%d requests of 2,000 bytes passed in 10 s", admitted)
		}
		a.ChargeAppend(1 << 20)
		if err := withRate(2000).AdmitAppend(t.Context(), 1); err != nil {
			t.Errorf("after the limit was raised: %v", err)
		}
		if got := accounts.Limited(); len(got) != 1 || got[0].AppendRate != 2000 {
			t.Errorf("limited: %v", got)
		}
		time.Sleep(LimitedWindow)
		if got := accounts.Limited(); len(got) != 0 {
			t.Errorf("still limited: %v", got)
		}
	})
}

func TestAppendsThatWaitForTheirRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var accounts Accounts
		a := accounts.OfToken(Rights{Name: "team", Quota: Quota{AppendRate: 1000}})
		ctx, leave := context.WithCancel(t.Context())
		results := make(chan error, 100)
		for range cap(results) {
			go func() { results <- a.AdmitAppend(ctx, 1000) }()
		}
		synctest.Wait()
		if waiting := cap(results) - len(results); waiting != 4 {
			t.Errorf("%d requests are waiting, want those of four seconds", waiting)
		}
		leave()
		synctest.Wait()
		if debt := a.AppendDelay(); debt != time.Second {
			t.Errorf("after the waiting senders left, the debt is %v", debt)
		}
		hurried, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := a.AdmitAppend(hurried, 1); !errors.Is(err, ErrOverQuota) {
			t.Errorf("a request whose deadline leaves no time after the wait: %v", err)
		}
	})
}

func TestMaxReadsCountsReadsFromBeforeTheLimit(t *testing.T) {
	var accounts Accounts
	first, _ := accounts.OfToken(Rights{Name: "team"}).TryRead(false)
	a := accounts.OfToken(Rights{Name: "team", Quota: Quota{MaxReads: 1}})
	if _, err := a.AdmitRead(false); !errors.Is(err, ErrOverQuota) {
		t.Errorf("a second read: %v", err)
	}
	for i, want := range []bool{true, false} {
		if _, ok := a.TryRead(true); ok != want {
			t.Errorf("forwarded read %d admitted: %v", i, ok)
		}
	}
	first.Release()
	if _, err := a.AdmitRead(false); err != nil {
		t.Errorf("after the first has ended: %v", err)
	}
}

func TestAccountsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var accounts Accounts
		const callers = maxAccounts + 100
		for i := range callers {
			accounts.Named(fmt.Sprint("User:", i)).CountRequest()
		}
		usage, total := accounts.Usage(), int64(0)
		for _, u := range usage {
			total += u.Requests
		}
		if len(usage) != MaxCountedCallers+1 || total != callers || len(accounts.byName) != maxAccounts {
			t.Errorf("%d series count %d requests of %d accounts", len(usage), total, len(accounts.byName))
		}
		if name := accounts.OfToken(Rights{Name: "team"}).Name(); name != "team" {
			t.Errorf("a token has the account %q", name)
		}
		time.Sleep(sweepEvery)
		if a := accounts.Named("User:late"); a.Name() != "User:late" || !accounts.hasOwnCounters(a) {
			t.Error("idle callers keep a new one from being counted")
		}
	})
}

func TestQuotaInTheTokenFile(t *testing.T) {
	hash := " " + Hash{1}.String()
	line := "#!v4 team append append-rate=1536KiB max-reads=16" + hash
	e, _, err := parseLine(line)
	if err != nil || e.Quota != (Quota{1536 << 10, 16}) || e.Line() != line || e.Limited() {
		t.Errorf("%+v, %v", e, err)
	}
	for _, field := range []string{"append-rate=0", "append-rate=", "append-rate=1,5MiB", "append-rate=-1", "append-rate=9EiB", "max-reads=0", "max-reads=1.5", "max-reads=1 max-reads=2"} {
		name, _, _ := strings.Cut(field, "=")
		if _, _, err := parseLine("#!v4 team append " + field + hash); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: %v", field, err)
		}
	}
}

func FuzzAppendRate(f *testing.F) {
	for _, seed := range []string{"2MiB", "1.5 GB/s", "1", "1TiB", "0.1"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		rate, err := ParseAppendRate(text)
		if err != nil {
			return
		}
		if again, err := ParseAppendRate(exactSize(rate)); again != rate {
			t.Errorf("%q is %d, but %d after it was written: %v", text, rate, again, err)
		}
	})
}

func TestShardReadsAreBoundedSeparately(t *testing.T) {
	a := Account{counters: new(counters)}
	a.setQuota(Quota{MaxReads: 2})
	for i := range 7 {
		if _, err := a.AdmitShardRead(3); errors.Is(err, ErrOverQuota) != (i == 6) {
			t.Errorf("read %d: %v", i+1, err)
		}
	}
	if _, err := a.AdmitRead(true); err != nil {
		t.Errorf("a forwarded pull: %v", err)
	}
}
