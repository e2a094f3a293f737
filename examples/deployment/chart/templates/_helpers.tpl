{{/*
The `storage` and `storageClass` of the volume claim template, as JSON. Kubernetes refuses to change that template, so an existing
StatefulSet keeps its own, and NOTES.txt warns if they differ from the values.
*/}}
{{- define "concordat.claimTemplate" -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name -}}
{{- $spec := (first .spec.volumeClaimTemplates).spec -}}
{{- dict "storage" $spec.resources.requests.storage "storageClass" ($spec.storageClassName | default "") | toJson -}}
{{- else -}}
{{- dict "storage" (toString .Values.storage) "storageClass" (.Values.storageClass | default "") | toJson -}}
{{- end -}}
{{- end -}}
