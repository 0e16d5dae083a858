{{ include "strandline.deployment" (dict "root" . "name" "auditor") }}
