package deploycheck

import "testing"

func TestComposeOnMinIO(t *testing.T) {
	p, f := compose(read(t, "../../"+composeFile), "deploy/compose/minio.yml")
	if len(f) > 0 {
		t.Fatal(f)
	}
	checkCompose(&f, p)
	minio, bucket := p.Services["minio"], p.Services["bucket"]
	root := variables(&minio)
	for name, s := range p.Services {
		if s.Build == nil || s.Build.Context != p.WorkingDir {
			continue
		}
		env := variables(&s)
		if _, waits := s.DependsOn["minio"]; !waits || env["STRANDLINE_STORE"] != "standard=minio://minio:9000/strandline?tls=false" {
			f.add(name, "does not use MinIO")
		}
		if env["AWS_ACCESS_KEY_ID"] != root["MINIO_ROOT_USER"] || env["AWS_SECRET_ACCESS_KEY"] != root["MINIO_ROOT_PASSWORD"] {
			f.add(name, "lacks MinIO's credentials")
		}
	}
	guarded := bucket.Volumes[0]
	if guarded.Source != minio.Volumes[0].Source || guarded.Target != bucket.Command[len(bucket.Command)-1] {
		f.add("bucket", "does not check MinIO's volume")
	}
	if name := p.Volumes[guarded.Source].Name; name != "strandline_minio" {
		f.add("minio", "%s is not the volume of earlier releases", name)
	}
	if len(f) > 0 {
		t.Error(f)
	}
}
