#!/usr/bin/env bash
# Checks that a ready node answers through the Service, with a certificate of the cluster's authority. The image has no curl.
set -euo pipefail

connect=(openssl s_client -quiet -connect "$SERVICE:$PORT" -CAfile "$CA_FILE" -verify_hostname "$SERVICE" -verify_return_error)
response=$(printf 'GET /readyz HTTP/1.0\r\n\r\n' | timeout 30 "${connect[@]}")
echo "$SERVICE:$PORT answers ${response%%$'\r'*}"
[[ $response == HTTP/1.?\ 200\ * ]]
