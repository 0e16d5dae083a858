package deploycheck

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
)

const composeFile = "docker-compose.yml"

// compose is a compose file as `docker compose` loads it: held against its schema,
// interpolated with no variable set, merged, and its references looked up.
func compose(text string, overrides ...string) (*types.Project, faults) {
	var f faults
	root, err := filepath.Abs("../..")
	if err != nil {
		f.add(composeFile, "%v", err)
		return nil, f
	}
	details := func() types.ConfigDetails {
		files := []types.ConfigFile{{Filename: filepath.Join(root, composeFile), Content: []byte(text)}}
		for _, name := range overrides {
			files = append(files, types.ConfigFile{Filename: filepath.Join(root, name)})
		}
		return types.ConfigDetails{WorkingDir: root, Environment: types.Mapping{}, ConfigFiles: files}
	}
	raw, err := loader.LoadModelWithContext(context.Background(), details(), func(o *loader.Options) { o.SkipInterpolation = true })
	if err != nil {
		f.add(composeFile, "%v", err)
		return nil, f
	}
	for name, v := range template.ExtractVariables(raw, template.DefaultPattern) {
		if name != "" && v.DefaultValue == "" && v.PresenceValue == "" { // one without a name is refused below
			f.add(composeFile, "$%s is empty for who does not set it", name)
		}
	}
	if len(f) > 0 {
		return nil, f
	}
	project, err := loader.LoadWithContext(context.Background(), details())
	if err != nil {
		f.add(composeFile, "%v", err)
	}
	return project, f
}

// variables that a service sets.
func variables(s *types.ServiceConfig) map[string]string {
	out := map[string]string{}
	for name, value := range s.Environment {
		out[name] = *orDefault(value, "")
	}
	return out
}

// checkCompose of services whoever's they are.
func checkCompose(f *faults, p *types.Project) {
	mounted, written := map[string]bool{}, map[string]bool{}
	for name, s := range p.Services {
		if s.Build == nil {
			checkPinned(f, name, s.Image)
		} else if _, err := os.Stat(filepath.Join(s.Build.Context, s.Build.Dockerfile)); err != nil {
			f.add(name, "has no Dockerfile: %v", err)
		}
		checkRestart(f, p, &s)
		checkVolumesReturn(f, &s)
		checkConfigs(f, p, &s)
		if s.HealthCheck != nil && !isJob(p, name) && (s.HealthCheck.Disable || len(s.HealthCheck.Test) < 2) {
			f.add(name, "its health check asks nothing")
		}
		for other, on := range s.DependsOn {
			checkWait(f, name, other, on, p.Services[other])
		}
		for _, port := range s.Ports {
			if port.HostIP != "127.0.0.1" {
				f.add(name, "port %s is published beyond this machine", port.Published)
			}
			if n, err := strconv.Atoi(port.Published); err != nil || n == 0 {
				f.add(name, "host port %q is not fixed", port.Published)
			}
		}
		for _, v := range s.Volumes {
			if written[v.Source] && !v.ReadOnly {
				f.add(name, "would share the volume %s", v.Source)
			}
			mounted[v.Source] = true
			written[v.Source] = written[v.Source] || !v.ReadOnly
		}
	}
	for name := range p.Volumes {
		if !mounted[name] {
			f.add(composeFile, "volume %s is mounted nowhere", name)
		}
	}
}

// checkWait: what is waited for comes, if all is well.
func checkWait(f *faults, name, other string, on types.ServiceDependency, s types.ServiceConfig) {
	switch on.Condition {
	case types.ServiceConditionHealthy:
		if s.HealthCheck == nil {
			f.add(name, "waits until %s is healthy, which has no health check", other)
		}
	case types.ServiceConditionCompletedSuccessfully:
		if s.Restart != "" && s.Restart != types.RestartPolicyNo && !strings.HasPrefix(s.Restart, types.RestartPolicyOnFailure) {
			f.add(name, "waits until %s ends, which is started again", other)
		}
	default:
		f.add(name, "only waits until %s was started", other)
	}
}

// member is a service that runs the product.
type member struct {
	inForce func(commandLine) (knobs, error)
	project *types.Project
	name    string
	service types.ServiceConfig
	in      knobs
}

// inForceOnce runs the product once per command line, because most mistakes change none.
func inForceOnce(bin string) func(commandLine) (knobs, error) {
	asked := map[string]func() (knobs, error){}
	return func(line commandLine) (knobs, error) {
		key := fmt.Sprintf("%q %q", line.args, line.env)
		if asked[key] == nil {
			asked[key] = sync.OnceValues(func() (knobs, error) { return inForce(bin, line) })
		}
		return asked[key]()
	}
}

// check what it starts, and that what is said of it elsewhere is so.
func (m *member) check(f *faults) {
	s := &m.service
	line := commandLine{s.Command, variables(s)}
	var err error
	if m.in, err = m.inForce(line); err != nil {
		f.add(m.name, "%v", err)
		return
	}
	checkVariables(f, m.name, line, "")
	if len(s.Entrypoint) > 0 {
		f.add(m.name, "entrypoint %v instead of the image's", s.Entrypoint)
	}
	m.checkTokens(f, line.env)
	served := slices.Collect(maps.Values(m.in.ports(f, m.name)))
	for _, p := range s.Ports {
		if !slices.Contains(served, strconv.Itoa(int(p.Target))) {
			f.add(m.name, "publishes %d, and serves %v", p.Target, served)
		}
	}
	grace, least := time.Duration(*orDefault(s.StopGracePeriod, types.Duration(10*time.Second))), m.in.duration("shutdown-timeout")
	if grace <= least {
		f.add(m.name, "is killed after %v, and its way out may take %v", grace, least)
	}
	m.checkHealth(f, line.env)
	for _, store := range strings.Fields(m.in["store"].value) {
		_, at, _ := strings.Cut(store, "=")
		m.checkReached(f, at)
	}
	m.checkReached(f, m.in["catalog"].value)
	if line.args[0] == "writer" {
		m.checkWriter(f)
	}
}

// checkTokens requires the generated token and its token file. TestComposeServices in internal/cli runs the generator.
func (m *member) checkTokens(f *faults, env map[string]string) {
	if _, published := env["STRANDLINE_TOKEN"]; published {
		f.add(m.name, "its token is published in the Compose file")
	}
	generated := m.project.Services["token"].Volumes[0].Source
	for _, file := range []string{env["STRANDLINE_TOKEN_FILE"], env["STRANDLINE_TOKEN_FROM"]} {
		holdsFile := func(v types.ServiceVolumeConfig) bool { return v.Source == generated && under(file, v.Target) }
		if !slices.ContainsFunc(m.service.Volumes, holdsFile) {
			f.add(m.name, "the file %q is not mounted from the volume %s", file, generated)
		}
	}
	if !m.waitsFor(m.name, "token") {
		f.add(m.name, "does not wait for token")
	}
}

// checkHealth: the check is the product's own `ready`, asks this process, and has the time.
func (m *member) checkHealth(f *faults, env map[string]string) {
	h := m.service.HealthCheck
	if h == nil || len(h.Test) < 3 || h.Test[0] != "CMD" || h.Test[1] != "/strandline" || h.Test[2] != "ready" {
		f.add(m.name, "its health is not asked with `strandline ready`")
		return
	}
	k, err := m.inForce(commandLine{h.Test[2:], env})
	if err != nil {
		f.add(m.name, "health check: %v", err)
		return
	}
	u, err := url.Parse(k["server"].value)
	if _, port, _ := strings.Cut(m.in["http"].value, ":"); err != nil || u.Port() != port || (u.Scheme == "https") != (m.in["tls-cert"].value != "") {
		f.add(m.name, "health is asked of %s, and served on %s", k["server"].value, m.in["http"].value)
	}
	if has, needs := time.Duration(*orDefault(h.Timeout, types.Duration(30*time.Second))), k.duration("timeout"); has <= needs {
		f.add(m.name, "its health check is ended after %v, and may take %v", has, needs)
	}
}

// checkReached: a URL names a service, and waits for it.
func (m *member) checkReached(f *faults, at string) {
	u, err := url.Parse(at)
	if err != nil || u.Host == "" {
		return
	}
	if endpoint := u.Query().Get("endpoint"); endpoint != "" {
		m.checkReached(f, endpoint)
		return
	}
	if _, is := m.project.Services[u.Hostname()]; !is {
		f.add(m.name, "%s is no service", u.Hostname())
		return
	}
	if !m.waitsFor(m.name, u.Hostname()) {
		f.add(m.name, "does not wait for %s", u.Hostname())
	}
}

// waitsFor says so also of what those wait for that it waits for.
func (m *member) waitsFor(name, other string) bool {
	for on := range m.project.Services[name].DependsOn {
		if on == other || m.waitsFor(on, other) {
			return true
		}
	}
	return false
}

// checkWriter checks that a writer gets its own volume back, and that the others reach it.
func (m *member) checkWriter(f *faults) {
	stands := false
	for _, v := range m.service.Volumes {
		stands = stands || v.Type == types.VolumeTypeVolume && under(m.in["dir"].value, v.Target)
	}
	if !stands {
		f.add(m.name, "--dir %s is on no volume: it would be lost with the container", m.in["dir"].value)
	}
	if m.service.GetScale() != 1 {
		f.add(m.name, "replicas would share its volume")
	}
	if address := m.in["advertise"].value; address != "http://"+m.name+":8420" {
		f.add(m.name, "--advertise is %q, not its own name", address)
	}
	if m.in["shards"].value != "" {
		f.add(m.name, "writers must share the shards: remove --shards")
	}
	if network := m.service.Networks["default"]; network == nil || !slices.Contains(network.Aliases, "writers") {
		f.add(m.name, "nginx does not find it under the name writers")
	}
}

// isJob reports whether another service waits for this one to finish.
func isJob(p *types.Project, name string) bool {
	for _, s := range p.Services {
		if s.DependsOn[name].Condition == types.ServiceConditionCompletedSuccessfully {
			return true
		}
	}
	return false
}

// checkRestart requires that a server restarts after any exit, and a job after a failure.
func checkRestart(f *faults, p *types.Project, s *types.ServiceConfig) {
	allowed := []string{types.RestartPolicyUnlessStopped, types.RestartPolicyAlways}
	if isJob(p, s.Name) {
		allowed = []string{types.RestartPolicyOnFailure, types.RestartPolicyOnFailure + ":3"}
	}
	if !slices.Contains(allowed, s.Restart) || s.Deploy != nil && s.Deploy.RestartPolicy != nil {
		f.add(s.Name, "does not restart by itself: use restart: %s, and no restart_policy", allowed[0])
	}
}

var volumeInstruction = regexp.MustCompile(`(?m)^VOLUME (.*)$`)

// imageVolumes returns the paths that a service's image declares with VOLUME.
func imageVolumes(f *faults, s *types.ServiceConfig) (paths []string) {
	if s.Build == nil {
		name, _, _ := strings.Cut(s.Image, ":")
		paths, known := map[string][]string{"postgres": {"/var/lib/postgresql/data"}, "nginx": nil, "busybox": nil}[name]
		if !known {
			f.add(s.Name, "list the volumes of the image %s in imageVolumes", name)
		}
		return paths
	}
	dockerfile, _ := os.ReadFile(filepath.Join(s.Build.Context, s.Build.Dockerfile)) // checkCompose reports a missing one
	for _, m := range volumeInstruction.FindAllStringSubmatch(string(dockerfile), -1) {
		paths = append(paths, strings.FieldsFunc(m[1], func(r rune) bool { return strings.ContainsRune(`[]", `, r) })...)
	}
	return paths
}

// checkVolumesReturn refuses anonymous volumes, which down and up replace with empty ones.
func checkVolumesReturn(f *faults, s *types.ServiceConfig) {
	mounts := map[string]bool{}
	for _, mount := range s.Tmpfs {
		target, _, _ := strings.Cut(mount, ":")
		mounts[target] = true
	}
	for _, v := range s.Volumes {
		if mounts[v.Target] = true; v.Type == types.VolumeTypeVolume && v.Source == "" {
			f.add(s.Name, "the volume at %s is anonymous", v.Target)
		}
	}
	for _, target := range imageVolumes(f, s) {
		if !mounts[target] {
			f.add(s.Name, "its image's VOLUME %s becomes an anonymous volume", target)
		}
	}
}

// checkConfigs requires that the files given to a service exist.
func checkConfigs(f *faults, p *types.Project, s *types.ServiceConfig) {
	for _, c := range s.Configs {
		if _, err := os.Stat(p.Configs[c.Source].File); err != nil {
			f.add(s.Name, "config %s has no file: %v", c.Source, err)
		}
	}
}

// checkSecrets: who asks has what the server was given.
func checkSecrets(f *faults, p *types.Project, all []*member) {
	for _, m := range all {
		mine := variables(&m.service)
		for own, of := range map[string][2]string{
			"PGPASSWORD": {"postgres", "POSTGRES_PASSWORD"}, "AWS_ACCESS_KEY_ID": {"seaweedfs", "AWS_ACCESS_KEY_ID"}, "AWS_SECRET_ACCESS_KEY": {"seaweedfs", "AWS_SECRET_ACCESS_KEY"},
		} {
			s := p.Services[of[0]]
			if want := variables(&s)[of[1]]; want == "" || mine[own] != want {
				f.add(m.name, "%s is not %s's %s", own, of[0], of[1])
			}
		}
	}
}

// TestCompose: the compose file is what Compose takes, what it names is there, and what it
// starts is what the product knows.
func TestCompose(t *testing.T) {
	ask := inForceOnce(product(t))
	files := map[string]string{composeFile: read(t, filepath.Join("../..", composeFile))}
	seen(t, files, func(files map[string]string) faults {
		p, f := compose(files[composeFile])
		if len(f) > 0 {
			return f
		}
		checkCompose(&f, p)
		var all []*member
		for _, name := range slices.Sorted(maps.Keys(p.Services)) {
			if s := p.Services[name]; s.Build != nil && s.Build.Context == p.WorkingDir {
				m := &member{inForce: ask, project: p, name: name, service: s}
				m.check(&f)
				all = append(all, m)
			}
		}
		if len(f) > 0 {
			return f
		}
		checkSecrets(&f, p, all)
		if len(all) < 3 {
			f.add(composeFile, "%d services run the product", len(all))
		}
		return f
	}, composeMistakes())
}
