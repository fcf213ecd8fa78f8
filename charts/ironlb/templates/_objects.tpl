{{/* The Eips and BGP objects of the values, as a list. Without objects the result is empty.
     They lack the label app.kubernetes.io/instance, because Argo CD may delete an object with this label that it did not render. */}}
{{- define "ironlb.objects" -}}
{{- $kinds := dict "Eip" .Values.eips "BgpConf" (dict "default" .Values.bgpConf) "BgpPeer" .Values.bgpPeers }}
{{- range $kind, $entries := $kinds }}
{{- range $name, $entry := $entries }}
{{- if $entry }}
{{- include "ironlb.removeNulls" $entry.spec }}
{{- if ($entry.spec.conf).authPassword }}
{{- fail (printf "BgpPeer %s: values must not contain a password, because the hook's pod would expose it. Replace spec.conf.authPassword with spec.passwordSecretRef (docs/bgp.md)" $name) }}
{{- end }}
{{- $own := dict "app.kubernetes.io/name" "ironlb" "app.kubernetes.io/managed-by" "ironlb-values" }}
{{- $labels := merge $own ($entry.labels | default dict) ($.Values.commonLabels | default dict) }}
{{- $annotations := merge (dict) ($entry.annotations | default dict) ($.Values.commonAnnotations | default dict) }}
{{- $metadata := dict "name" $name "labels" $labels "annotations" $annotations }}
- {{ dict "apiVersion" "network.kubesphere.io/v1alpha2" "kind" $kind "metadata" $metadata "spec" $entry.spec | toJson }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Removes the keys with null from a map. With null, a user removes a value; the API server would refuse it. */}}
{{- define "ironlb.removeNulls" -}}
{{- range $key, $value := . }}
{{- if kindIs "invalid" $value }}
{{- $_ := unset $ $key }}
{{- else if kindIs "map" $value }}
{{- include "ironlb.removeNulls" $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* The objects that earlier values had and these have not, as a list of KIND/NAME. Only Helm with a cluster finds them. */}}
{{- define "ironlb.leftObjects" -}}
{{- $wanted := list }}
{{- range include "ironlb.objects" . | fromYamlArray }}
{{- $wanted = append $wanted (printf "%s/%s" .kind .metadata.name) }}
{{- end }}
{{- range $kind := list "Eip" "BgpConf" "BgpPeer" }}
{{- if $.Capabilities.APIVersions.Has (printf "network.kubesphere.io/v1alpha2/%s" $kind) }}
{{- range (lookup "network.kubesphere.io/v1alpha2" $kind "" "").items }}
{{- $name := printf "%s/%s" $kind .metadata.name }}
{{- if and (eq (dig "labels" "app.kubernetes.io/managed-by" "" .metadata) "ironlb-values") (not (has $name $wanted)) }}
{{- /* With the short name, kubectl would delete the BGPPeer of Calico. */}}
- {{ lower $kind }}s.network.kubesphere.io/{{ .metadata.name }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
