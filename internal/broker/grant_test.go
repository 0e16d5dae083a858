package broker

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/server/access"
)

func principalWithAllRights(o Options) *Session {
	var all []acl.Binding
	for of := acl.Topic; of <= acl.User; of++ {
		all = append(all, acl.Binding{
			Resource: acl.Resource{Type: of, Name: acl.Wildcard}, Pattern: acl.Literal,
			Principal: acl.AnyUser, Host: acl.Wildcard, Operation: acl.All, Permission: acl.Allow,
		})
	}
	b := Parts{}.New(RoleWriter, o)
	b.Directory().Set(&acl.Snapshot{Rules: acl.NewRules(all)})
	return b.As(Caller{Principal: acl.Principal{Name: "User:alice", Host: "127.0.0.1"}})
}

func TestGrantsFailClosed(t *testing.T) {
	t.Parallel()
	s := principalWithAllRights(Options{})
	g, err := s.Grant(Need{Scopes: []string{access.View}})
	if !errors.Is(err, access.ErrForbidden) || g.Check(OnCluster()) == nil {
		t.Errorf("a need without an operation: %v", err)
	}
	if _, err := s.As(Caller{}).Grant(Need{Operation: acl.Read}); !errors.Is(err, access.ErrForbidden) {
		t.Errorf("a need without scopes: %v", err)
	}
	s.Directory().Set(nil)
	if err := s.AllowUsers(acl.Alter); !errors.Is(err, ErrRulesUnknown) || errors.Is(err, access.ErrForbidden) {
		t.Errorf("without rules: %v", err)
	}
}

// unlimitedToken has the scopes that it lists.
type unlimitedToken struct{ sitetest.TeamToken }

func (u unlimitedToken) Authorize(token, scope string) (access.Rights, error) {
	_, err := u.TeamToken.Authorize(token, scope)
	return access.Rights{}, err
}

func TestOnlyTheSuperuserTokenManagesUsers(t *testing.T) {
	t.Parallel()
	for token, want := range map[Authorizer]bool{
		unlimitedToken{"append read admin"}:     true,
		unlimitedToken{"append view admin"}:     false,
		unlimitedToken{"read admin"}:            false,
		unlimitedToken{"append read"}:           false,
		sitetest.TeamToken("append read admin"): false,
	} {
		s := principalWithAllRights(Options{Tokens: token}).As(Caller{})
		err := s.AllowUsers(acl.Describe)
		if (err == nil) != want {
			t.Errorf("%#v: %v", token, err)
		}
		if err != nil && !strings.Contains(err.Error(), "append,read,admin") {
			t.Errorf("the refusal of %#v does not name all the scopes: %v", token, err)
		}
	}
}

func TestAllowedPrincipalAllocatesNothing(t *testing.T) {
	s := principalWithAllRights(Options{})
	allocations := testing.AllocsPerRun(100, func() {
		g, err := s.Grant(Need{Operation: acl.Write})
		if err != nil || g.Check(OnPartition("orders", "kafka/orders/0")) != nil {
			t.Error("the principal was refused")
		}
	})
	if allocations != 0 {
		t.Errorf("a check makes %v allocations", allocations)
	}
}

func TestRefusalsAreLoggedWithinLimits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		s := principalWithAllRights(Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		s.Directory().Set(&acl.Snapshot{})
		g := sitetest.Must(s.Grant(Need{Operation: acl.Read}))(t)
		wantLines := func(n int, text string) {
			t.Helper()
			if strings.Count(log.String(), "\n") != n || !strings.Contains(log.String(), text) || log.Len() > n*2*maxLoggedName {
				t.Errorf("want %d short lines with %s, got %s", n, text, log.String())
			}
			log.Reset()
		}
		g.Allows(OnGroup("filtered"))
		for range 3 {
			_ = g.Check(OnGroup("a\x1b" + strings.Repeat("b", 10_000)))
		}
		wantLines(1, `principal=User:alice operation=Read resource=Group:a\x1bb`)
		for i := range 2 * maxDenials {
			_ = g.Check(OnGroup(fmt.Sprint(i)))
		}
		wantLines(maxDenials-1, "not_logged_before=2")
		time.Sleep(denialPeriod)
		_ = g.Check(OnGroup("0"))
		wantLines(1, fmt.Sprint("not_logged_before=", maxDenials+1))
	})
}
