module github.com/strandline/strandline/tools/verifycopy

go 1.26.0

require (
	github.com/spf13/pflag v1.0.10
	github.com/strandline/strandline v0.0.0
	github.com/twmb/franz-go v1.22.3
	github.com/twmb/franz-go/pkg/kadm v1.20.0
)

require (
	github.com/klauspost/compress v1.20.4 // indirect
	github.com/magiconair/properties v1.19.0 // indirect
	github.com/pierrec/lz4/v4 v4.2.0 // indirect
	github.com/twmb/franz-go/pkg/kmsg v1.15.3 // indirect
)

replace github.com/strandline/strandline => ../../
