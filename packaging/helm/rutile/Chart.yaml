apiVersion: v2
name: rutile
description: A distributed, transactional key-value store that replaces TiKV and PD
version: 0.1.0
appVersion: 0.1.0
