//go:build unix

package cluster

import (
	"fmt"
	"sync"
)

const (
	bankAccounts = 23
	// closingEntry is written to each partition at the end, outside any transaction.
	closingEntry = "closed"
)

// posting is one half of a transfer.
type posting struct{ transfer, account, change int }

func postingsOf(transfer int) (debit, credit posting) {
	amount := 1 + transfer%997
	return posting{transfer, transfer % bankAccounts, -amount}, posting{transfer, (transfer + 1 + transfer%19) % bankAccounts, amount}
}

// bankLedger checks the entries that one reader gets. It is safe for concurrent use.
type bankLedger struct {
	mu       sync.Mutex
	offsets  map[posting]int64
	balances [bankAccounts]int
	complete int // all earlier transfers have both entries
	closed   int // partitions
}

func newBankLedger() *bankLedger { return &bankLedger{offsets: map[posting]int64{}} }

func (l *bankLedger) enter(offset int64, entry string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if entry == closingEntry {
		l.closed++
		return nil
	}
	var p posting
	var balance int
	_, err := fmt.Sscan(entry, &p.transfer, &p.account, &p.change, &balance)
	if debit, credit := postingsOf(p.transfer); err != nil || p != debit && p != credit {
		return fmt.Errorf("damage: %q at offset %d belongs to no transfer", entry, offset)
	}
	first, repeated := l.offsets[p]
	want := l.balances[p.account] + p.change
	l.offsets[p], l.balances[p.account] = offset, balance
	switch {
	case repeated:
		return fmt.Errorf("duplicate: %q at offset %d was already entered at offset %d", entry, offset, first)
	case balance != want:
		return fmt.Errorf("wrong balance: %q at offset %d, want %d", entry, offset, want)
	}
	return nil
}

// covers returns an error unless the first transfers have both entries, and enough partitions are closed.
func (l *bankLedger) covers(transfers, closed int) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for ; l.complete < transfers; l.complete++ {
		debit, credit := postingsOf(l.complete)
		for _, p := range []posting{debit, credit} {
			if _, ok := l.offsets[p]; !ok {
				return fmt.Errorf("no entry for %+v; %d transfers have %d entries", p, transfers, len(l.offsets))
			}
		}
	}
	if l.closed < closed {
		return fmt.Errorf("only %d of %d partitions were read to the end", l.closed, closed)
	}
	return nil
}
