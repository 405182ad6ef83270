from __future__ import annotations

from typing import Literal

from pydantic import BaseModel

from .....io.k8s.apimachinery.pkg.apis.meta import v1


class Spec(BaseModel):
    region: Literal["eu", "us"]
    retentionDays: int | None = 7


class App(BaseModel):
    metadata: v1.ObjectMeta | None = None
    spec: Spec
