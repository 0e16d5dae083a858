package deploycheck

import (
	"net/url"
	"strconv"
	"strings"
)

// usableConnections is PostgreSQL's default max_connections, less those reserved for superusers.
const usableConnections = 97

// checkDatabase checks that the database's CA is mounted, and that the pod's connection limit fits
// a default server when every pod has it during a rolling update.
func (p *pod) checkDatabase(f *faults, k knobs, files map[string]file) {
	u, err := url.Parse(k["catalog"].value)
	if err != nil {
		f.add(p.name, "--catalog: %v", err)
		return
	}
	if strings.Contains(u.User.String(), ":") || u.Query().Has("password") {
		f.add(p.name, "the catalog's URL has a password")
	}
	ca := u.Query().Get("sslrootcert")
	if _, mounted := files[ca]; !mounted {
		f.add(p.name, "the database CA %q is not mounted", ca)
	}
	if password := u.Query().Get("passfile"); password != "" {
		if _, mounted := files[password]; !mounted {
			f.add(p.name, "the password file %q is not mounted", password)
		}
	}
	pods, mirrors := 0, 0
	for _, w := range p.workloads {
		pods += int(w.replicas)
		if w.kind == "Deployment" {
			pods += int(w.replicas+3) / 4 // the default maxSurge
		} else {
			mirrors += int(w.replicas)
		}
	}
	if each, err := strconv.Atoi(k["catalog-max-conns"].value); err != nil || pods*each+mirrors > usableConnections {
		f.add(p.name, "%d pods with %s connections each exceed PostgreSQL's default", pods, k["catalog-max-conns"].value)
	}
}
