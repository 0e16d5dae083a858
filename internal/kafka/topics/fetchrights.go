package topics

import (
	"cmp"
)

// authorizeOpen checks the caller's rights for a partition that is open already.
func (f *fetch) authorizeOpen(p *partition) error {
	grant, err := f.caller.Grant(toRead)
	if err != nil {
		return err
	}
	return grant.Check(p.target())
}

// applyChangedACLs fails the partitions that a principal may no longer read. That includes the idle
// ones of its session, and those whose records wait for the response to reach its minimum size.
func (f *fetch) applyChangedACLs() {
	select {
	case <-f.set.rulesChanged:
		f.set.rulesChanged = f.caller.RulesChanged()
	default:
		return
	}
	grant, unknown := f.caller.Grant(toRead)
	for _, e := range f.set.entries {
		if !e.active && !grant.Allows(e.open.target()) {
			f.set.activate(e)
		}
	}
	f.addActive()
	for _, p := range f.parts {
		if p.Err != nil {
			continue
		}
		if err := cmp.Or(unknown, grant.Check(p.open.target())); err != nil {
			p.Err, p.revoked, p.idle = err, true, false
		}
	}
}
