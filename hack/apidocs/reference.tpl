{{- define "gvList" -}}
# Fields of a template

Generated; begin with [the spec](#haproxytemplateconfigspec). `kubectl explain` has every other kind.
{{ range . }}{{ range .SortedTypes }}{{ if and .Members .References }}
## {{ .Name }}
{{ range .Members }}
* `{{ .Name }}` ({{ markdownRenderType .Type }}
{{- with .Default }}; default `{{ . }}`{{ end }}
{{- range .Validation }}{{ if not (hasPrefix "Optional" .) }}; `{{ . }}`{{ end }}{{ end }}) {{ .Doc | trim | trimPrefix (print .Name " ") | replace "\n" " " }}
{{- end }}
{{ end }}{{ end }}{{ end }}
{{- end -}}
