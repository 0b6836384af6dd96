#pragma once

namespace pgtorii::ha {

/// What an order asks of the replication slots.
struct slot_request {};

/// What it has found or changed.
struct slot_report {};

}  // namespace pgtorii::ha
