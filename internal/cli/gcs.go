package cli

import _ "github.com/strandline/strandline/objstore/gcsstore" // registers gs://
