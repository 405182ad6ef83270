from __future__ import annotations

from typing import Literal

from pydantic import BaseModel

from .....io.k8s.apimachinery.pkg.apis.meta import v1


class ForProvider(BaseModel):
    region: str
    retentionDays: float | None = None


class Spec(BaseModel):
    forProvider: ForProvider


class Bucket(BaseModel):
    apiVersion: Literal["storage.example.org/v1"] | None = "storage.example.org/v1"
    kind: Literal["Bucket"] | None = "Bucket"
    metadata: v1.ObjectMeta | None = None
    spec: Spec
