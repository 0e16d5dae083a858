package export

// otlpRoots are the columns in which a --column can find its value.
func otlpRoots() []string { return []string{"attributes", "resource", "scope_attributes", "body"} }

func otlpFields() []field {
	return []field{
		{"service", StringColumn},
		{"severity", StringColumn},
		{"severity_number", Int64Column},
		{"body", StringColumn},
		{"trace_id", StringColumn},
		{"span_id", StringColumn},
		{"attributes", StringColumn},
		{"resource", StringColumn},
	}
}
